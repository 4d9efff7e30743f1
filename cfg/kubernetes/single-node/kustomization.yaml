# One node that joins a network of others. docs/containers.md is the manual.
#   kubectl create namespace hp-p2p
#   kubectl -n hp-p2p create secret generic hp-p2p-invitation --from-file=line=invitation.txt
#   kubectl apply -k .
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: hp-p2p
resources:
  - ../base
components:
  - ../sandbox
images:
  - name: hp-p2p
    newName: registry.example.org/hp-p2p
    newTag: "1"
patches:
  - patch: |
      apiVersion: apps/v1
      kind: StatefulSet
      metadata:
        name: hp-p2p
      spec:
        template:
          spec:
            initContainers:
              - name: prepare
                args: [hp-container, prepare, --secrets, --invitation-file, /invitation/line]
                volumeMounts:
                  - { name: invitation, mountPath: /invitation, readOnly: true }
            volumes:
              # Only an empty volume needs it.
              - name: invitation
                secret:
                  secretName: hp-p2p-invitation
                  optional: true
