apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: hp-p2p
spec:
  replicas: 1
  serviceName: hp-p2p-peers
  # No validator gets ready alone, so none may wait for another to start.
  podManagementPolicy: Parallel
  minReadySeconds: 10
  template:
    metadata:
      annotations:
        kubectl.kubernetes.io/default-container: node
    spec:
      serviceAccountName: hp-p2p
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 90
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        # Otherwise each start would change the mode of every file, and the modes in the state are agreed.
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      initContainers:
        - name: prepare
          image: hp-p2p
          # The overlay gives the arguments.
          env:
            # A project's build needs a home that it can write to.
            - name: HOME
              value: /tmp
          # A join needs the node's settings too, such as its proxy.
          envFrom:
            - configMapRef:
                name: hp-p2p-settings
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          resources:
            requests: { cpu: 100m, memory: 256Mi }
            limits: { memory: 2Gi }
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: key, mountPath: /key }
            - { name: prepare-tmp, mountPath: /tmp }
            - { name: token, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true }
      containers:
        - name: node
          image: hp-p2p
          args: [hp-p2p, run]
          env:
            # The build of a deploy writes there.
            - name: HOME
              value: /tmp
          envFrom:
            - configMapRef:
                name: hp-p2p-settings
          ports:
            - { name: peers, containerPort: 22860 }
            - { name: users, containerPort: 8080 }
            - { name: admin, containerPort: 9860 }
          # A node verifies its ledgers and its state before it answers. This allows a day for that.
          startupProbe:
            httpGet: { path: /healthz, port: admin }
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 17280
          # /healthz succeeds without a quorum and during a catch-up, neither of which a restart would mend.
          livenessProbe:
            httpGet: { path: /healthz, port: admin }
            periodSeconds: 20
            timeoutSeconds: 15
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: "/readyz?rollout", port: admin }
            periodSeconds: 5
            timeoutSeconds: 10
            failureThreshold: 4
          # Proxies learn only after some seconds that a pod has left the Service, so the node serves users until then.
          lifecycle:
            preStop:
              exec:
                command: [sh, -c, "hp-container leave; sleep 10"]
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          resources:
            requests: { cpu: 250m, memory: 512Mi }
            # An execution and four reads may take `contractmemory` each. Under cgroup v2, an excess kills the node too.
            limits: { memory: 6Gi }
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: key, mountPath: /key, readOnly: true }
            - { name: tmp, mountPath: /tmp }
            # The node writes each backup itself.
            - { name: backups, mountPath: /backups }
        # This is a container of its own, so that neither the node nor its contract has the storage's credentials.
        - name: backups
          image: hp-p2p
          args:
            - sh
            - -c
            # The time is kept in a file, or each restart would push an older backup out. A time in the future does not
            # count. A failure must not end the loop, because a pod with a stopped container is not ready.
            - |
              while true; do
                recent=`find /backups/.tried -mmin -1440 ! -newermt '1 hour' 2>/dev/null`
                if [ -z "$recent" ] && hp-p2p health --ready >/dev/null 2>&1; then
                  hp-p2p backup /backups --keep "$KEEP" ${RECIPIENT:+--recipient "$RECIPIENT"} ${COPY_TO:+--copy-to "$COPY_TO"} \
                    ${RESTIC_REPOSITORY:+--restic} || echo "container exit-code $?" > "$HP_P2P_DIR/hist/failed-backup"
                  touch /backups/.tried
                fi
                sleep 30
              done
          env:
            - name: HOME
              value: /tmp
          envFrom:
            - configMapRef:
                name: hp-p2p-backups
            - secretRef:
                name: hp-p2p-rclone
                optional: true
            - secretRef:
                name: hp-p2p-restic
                optional: true
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          resources:
            requests: { cpu: 10m, memory: 64Mi }
            limits: { memory: 1Gi }
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: key, mountPath: /key, readOnly: true }
            - { name: backups-tmp, mountPath: /tmp }
            - { name: backups, mountPath: /backups }
      volumes:
        # The init container copies the key from its Secret into memory.
        - name: key
          emptyDir: { medium: Memory, sizeLimit: 1Mi }
        # No container gets the /tmp of another, whose rights differ.
        - name: prepare-tmp
          emptyDir: {}
        - name: tmp
          emptyDir: {}
        - name: backups-tmp
          emptyDir: {}
        - name: token
          projected:
            sources:
              - serviceAccountToken: { path: token }
              - configMap:
                  name: kube-root-ca.crt
                  items: [{ key: ca.crt, path: ca.crt }]
              - downwardAPI:
                  items: [{ path: namespace, fieldRef: { fieldPath: metadata.namespace } }]
  # With 14 backups, these last a year at 100 requests a day without uploads. For more, see ../large-disks.
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 20Gi }
    - metadata:
        name: backups
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 20Gi }
