# Keeps the pods with their volumes and keys, but runs no node: for `restore` and `recover`.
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
            initContainers:
              - name: prepare
                env:
                  - name: HP_CONTAINER_LEAVE_EMPTY
                    value: "1"
            containers:
              - name: node
                args: [sleep, infinity]
                startupProbe: null
                livenessProbe: null
                readinessProbe: null
                lifecycle: null
