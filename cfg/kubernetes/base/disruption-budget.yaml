apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: hp-p2p
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: hp-p2p
  maxUnavailable: 1
  # A pod that is not ready must not block the drain of its machine.
  unhealthyPodEvictionPolicy: AlwaysAllow
