# With this account, the init container keeps the node's key as a Secret. No other container gets its token.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: hp-p2p
automountServiceAccountToken: false
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: hp-p2p
rules:
  # Kubernetes cannot limit `create` to certain names.
  - apiGroups: [""]
    resources: [secrets]
    verbs: [create]
  - apiGroups: [""]
    resources: [secrets]
    verbs: [get]
    resourceNames: [hp-p2p-0-key, hp-p2p-1-key, hp-p2p-2-key, hp-p2p-3-key]
  # These hold the public keys of nodes that have not started yet.
  - apiGroups: [""]
    resources: [secrets]
    verbs: [get, update, delete]
    resourceNames: [hp-p2p-0-unused, hp-p2p-1-unused, hp-p2p-2-unused, hp-p2p-3-unused]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: hp-p2p
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: hp-p2p
subjects:
  - kind: ServiceAccount
    name: hp-p2p
