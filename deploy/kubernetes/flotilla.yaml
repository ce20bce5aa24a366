# Needs Kubernetes 1.28, three worker nodes and two secrets. See docs/operations/containers.md.
apiVersion: v1
kind: Service
metadata:
  name: flotilla
spec:
  clusterIP: None
  # Members must find each other before they can become ready.
  publishNotReadyAddresses: true
  selector: {app: flotilla}
  ports:
    - {name: grpc, port: 5000}
    - {name: metrics, port: 9000}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: controller
spec:
  serviceName: flotilla
  replicas: 3
  # Bootstrap needs all initial members at once.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app: flotilla, raft-group: controller}
  template:
    metadata:
      labels: {app: flotilla, raft-group: controller}
    spec:
      enableServiceLinks: false
      automountServiceAccountToken: false
      securityContext: {runAsNonRoot: true, fsGroup: 10001, fsGroupChangePolicy: OnRootMismatch}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app: flotilla, raft-group: controller}
      containers:
        - name: flotilla
          image: flotilla
          imagePullPolicy: IfNotPresent
          args:
            - controller
            - serve
            - --cluster=controller-0.flotilla:5000,controller-1.flotilla:5000,controller-2.flotilla:5000
            - --listen=0.0.0.0:5000
            - --http-port=9000
            - --db=/var/lib/flotilla/data
            - --certs-dir=/etc/flotilla/certs
            - --log-format=json
          env:
            - name: FLOTILLA_SERVER_ID
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['apps.kubernetes.io/pod-index']
          startupProbe:
            httpGet: {scheme: HTTPS, port: 9000, path: /healthz}
            periodSeconds: 2
            failureThreshold: 300
          livenessProbe:
            httpGet: {scheme: HTTPS, port: 9000, path: /healthz}
            timeoutSeconds: 5
          readinessProbe:
            httpGet: {scheme: HTTPS, port: 9000, path: /readyz}
            timeoutSeconds: 3
            periodSeconds: 3
          resources:
            requests: {cpu: 500m, memory: 2Gi}
            limits: {memory: 2Gi}
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/flotilla}
            - {name: certs, mountPath: /etc/flotilla/certs, readOnly: true}
      volumes:
        - name: certs
          secret: {secretName: flotilla-node, defaultMode: 0440}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 10Gi}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: controller
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: flotilla, raft-group: controller}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: group-100
spec:
  serviceName: flotilla
  replicas: 3
  # Bootstrap needs all initial members at once.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app: flotilla, raft-group: group-100}
  template:
    metadata:
      labels: {app: flotilla, raft-group: group-100}
    spec:
      enableServiceLinks: false
      automountServiceAccountToken: false
      securityContext: {runAsNonRoot: true, fsGroup: 10001, fsGroupChangePolicy: OnRootMismatch}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app: flotilla, raft-group: group-100}
      containers:
        - name: flotilla
          image: flotilla
          imagePullPolicy: IfNotPresent
          args:
            - group
            - serve
            - --gid=100
            - --controllers=controller-0.flotilla:5000,controller-1.flotilla:5000,controller-2.flotilla:5000
            - --resp-port=6379
            - --cluster=group-100-0.flotilla:5000,group-100-1.flotilla:5000,group-100-2.flotilla:5000
            - --listen=0.0.0.0:5000
            - --http-port=9000
            - --db=/var/lib/flotilla/data
            - --certs-dir=/etc/flotilla/certs
            - --log-format=json
          env:
            - name: FLOTILLA_SERVER_ID
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['apps.kubernetes.io/pod-index']
          startupProbe:
            httpGet: {scheme: HTTPS, port: 9000, path: /healthz}
            periodSeconds: 2
            failureThreshold: 300
          livenessProbe:
            httpGet: {scheme: HTTPS, port: 9000, path: /healthz}
            timeoutSeconds: 5
          readinessProbe:
            httpGet: {scheme: HTTPS, port: 9000, path: /readyz}
            timeoutSeconds: 3
            periodSeconds: 3
          resources:
            requests: {cpu: 500m, memory: 2Gi}
            limits: {memory: 2Gi}
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/flotilla}
            - {name: certs, mountPath: /etc/flotilla/certs, readOnly: true}
      volumes:
        - name: certs
          secret: {secretName: flotilla-node, defaultMode: 0440}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 10Gi}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: group-100
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: flotilla, raft-group: group-100}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: join-group-100
spec:
  template:
    spec:
      restartPolicy: OnFailure
      automountServiceAccountToken: false
      securityContext: {runAsNonRoot: true, fsGroup: 10001}
      containers:
        - name: flotilla
          image: flotilla
          imagePullPolicy: IfNotPresent
          args:
            - controller
            - join
            - 100=group-100-0.flotilla:5000,group-100-1.flotilla:5000,group-100-2.flotilla:5000
            - --endpoints=controller-0.flotilla:5000,controller-1.flotilla:5000,controller-2.flotilla:5000
            - --certs-dir=/etc/flotilla/certs
            - --timeout=600
          volumeMounts:
            - {name: certs, mountPath: /etc/flotilla/certs, readOnly: true}
      volumes:
        - name: certs
          secret: {secretName: flotilla-admin, defaultMode: 0440}
