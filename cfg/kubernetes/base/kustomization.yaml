# What every node has. Apply one of the overlays, ../single-node or ../four-validators. docs/containers.md is the manual.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - account.yaml
  - services.yaml
  - statefulset.yaml
  - disruption-budget.yaml
labels:
  - pairs:
      app.kubernetes.io/name: hp-p2p
    includeSelectors: true
# An overlay merges its own values into these. A change restarts the pods one by one.
configMapGenerator:
  # Keys of hp.cfg, by the rule of docs/reference/environment.md.
  - name: hp-p2p-settings
    literals:
      - HP_P2P_CFG_ADMINIP=0.0.0.0
      - HP_P2P_CFG_ADMINPORT=9860
      - HP_P2P_CFG_UPNP=off
      # The default is taken from the memory limit, and must be the same on all nodes.
      - HP_P2P_CFG_CONTRACTMEMORY=1073741824
  - name: hp-p2p-backups
    literals:
      - KEEP=14
      # An age recipient, and a destination of rclone such as offsite:bucket/path.
      - RECIPIENT=
      - COPY_TO=
