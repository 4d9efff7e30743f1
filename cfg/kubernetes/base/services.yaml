# Gives each pod a name. Pods that are not ready need theirs too, because they may be waiting for each other's votes.
apiVersion: v1
kind: Service
metadata:
  name: hp-p2p-peers
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  ports:
    - name: peers
      port: 22860
      targetPort: peers
---
# Leads users to the pods that are ready.
apiVersion: v1
kind: Service
metadata:
  name: hp-p2p
spec:
  ports:
    - name: users
      port: 8080
      targetPort: users
