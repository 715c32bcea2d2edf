# Workers of the group reviewers. Scale them with keda.yaml or with hpa.yaml: see docs/operate/scaling.md.
# It assumes the Helm release waystation in the namespace waystation, and Kubernetes 1.29 or later for the sidecar.
# Apply it in another namespace. The workers need no secret: a rule accepts their service account's token, as in docs/operate/tokens.md.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: reviewers
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: reviewers
spec:
  # No replicas here: each `kubectl apply` would overwrite the autoscaler's number.
  selector:
    matchLabels: {app: reviewers}
  template:
    metadata:
      labels: {app: reviewers}
    spec:
      # The worker's --drain-timeout of 25 s, and time for both containers to exit.
      terminationGracePeriodSeconds: 40
      serviceAccountName: reviewers
      automountServiceAccountToken: false
      enableServiceLinks: false
      initContainers:
        # Your service, which gets each packet as a POST. As a sidecar it starts before the worker, and stops after it.
        - name: service
          image: registry.example.com/reviewer:1
          restartPolicy: Always
          startupProbe:
            tcpSocket: {port: 8080}
            periodSeconds: 1
            failureThreshold: 60
      containers:
        - name: worker
          # No image is published yet: name your own build here.
          image: ghcr.io/waystation/waystation:0.7.0
          args: [work, --group, reviewers, --concurrency, "16", --forward, "http://127.0.0.1:8080/"]
          env:
            - {name: WAYSTATION_ADDR, value: "waystation.waystation.svc.cluster.local:7400"}
            - {name: WAYSTATION_TLS_CA, value: /etc/waystation/ca.crt}
            - {name: WAYSTATION_KEY_FILE, value: /etc/waystation/token}
            # Only for keda.yaml. KEDA cannot send a pod's token, and reads its key from this container's variables.
            - name: KEDA_KEY
              valueFrom:
                secretKeyRef: {name: reviewers-waystation, key: key, optional: true}
          volumeMounts:
            - {name: waystation, mountPath: /etc/waystation, readOnly: true}
          resources:
            requests: {cpu: 50m, memory: 64Mi}
          securityContext:
            runAsNonRoot: true
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
            seccompProfile: {type: RuntimeDefault}
      volumes:
        - name: waystation
          projected:
            sources:
              - configMap: {name: waystation-ca}
              # Kubernetes renews the token in time, and the worker reads the file again.
              - serviceAccountToken: {path: token, audience: waystation, expirationSeconds: 3600}
