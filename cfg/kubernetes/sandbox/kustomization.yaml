# Lets the contract run in its sandbox, which needs user namespaces and a /proc of its own.
# docs/reference/containers.md says what the cluster must offer for that, and what is lost without it.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - patch: |
      apiVersion: apps/v1
      kind: StatefulSet
      metadata:
        name: hp-p2p
      spec:
        template:
          spec:
            # Kubernetes unmasks /proc only for a pod in a user namespace.
            hostUsers: false
            containers:
              - name: node
                env:
                  # This overrides an `off` that is left in hp-p2p-settings.
                  - name: HP_P2P_CFG_SANDBOX
                    value: "on"
                securityContext:
                  procMount: Unmasked
                  seccompProfile:
                    type: Unconfined
                  appArmorProfile:
                    type: Unconfined
