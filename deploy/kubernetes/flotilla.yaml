# Needs three worker nodes and two secrets. See docs/operations/deploy.md.
apiVersion: v1
kind: Service
metadata:
  name: flotilla
spec:
  clusterIP: None
  # Hosts must find each other before they can become ready.
  publishNotReadyAddresses: true
  selector: {app: flotilla}
  ports:
    - {name: grpc, port: 5000}
    - {name: http, port: 8080}
---
apiVersion: v1
kind: Service
metadata:
  name: flotilla-client
spec:
  selector: {app: flotilla}
  ports:
    - {name: grpc, port: 5000}
    - {name: redis, port: 6379}
    - {name: http, port: 8080}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: flotilla
spec:
  serviceName: flotilla
  replicas: 3
  # No pod is ready before `flotilla init`, or while most pods are down.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app: flotilla}
  template:
    metadata:
      labels: {app: flotilla}
    spec:
      terminationGracePeriodSeconds: 60
      enableServiceLinks: false
      automountServiceAccountToken: false
      securityContext: {runAsNonRoot: true, fsGroup: 10001, fsGroupChangePolicy: OnRootMismatch}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app: flotilla}
      containers:
        - name: flotilla
          image: flotilla
          imagePullPolicy: IfNotPresent
          args:
            - start
            - --advertise=$(POD_NAME).flotilla:5000
            - --join=flotilla-0.flotilla:5000,flotilla-1.flotilla:5000,flotilla-2.flotilla:5000
            - --listen=0.0.0.0:5000
            - --resp-port=6379
            - --http-port=8080
            - --data-dir=/var/lib/flotilla/data
            - --certs-dir=/etc/flotilla/certs
            - --log-format=json
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
          envFrom:
            - secretRef: {name: flotilla-s3, optional: true}
          startupProbe:
            httpGet: {scheme: HTTPS, port: 8080, path: /healthz}
            periodSeconds: 2
            failureThreshold: 300
          livenessProbe:
            httpGet: {scheme: HTTPS, port: 8080, path: /healthz}
            timeoutSeconds: 5
          readinessProbe:
            httpGet: {scheme: HTTPS, port: 8080, path: /readyz}
            timeoutSeconds: 3
            periodSeconds: 3
          resources:
            requests: {cpu: "1", memory: 4Gi}
            limits: {memory: 4Gi}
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
  name: flotilla
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: flotilla}
