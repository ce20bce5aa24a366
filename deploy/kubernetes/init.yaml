# Creates the cluster, unless it exists. To restore a backup, add --from.
apiVersion: batch/v1
kind: Job
metadata:
  name: flotilla-init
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
            - init
            - --if-needed
            - --endpoints=flotilla-0.flotilla:5000
            - --certs-dir=/etc/flotilla/certs
            - --timeout=600
          volumeMounts:
            - {name: certs, mountPath: /etc/flotilla/certs, readOnly: true}
      volumes:
        - name: certs
          secret: {secretName: flotilla-admin, defaultMode: 0440}
