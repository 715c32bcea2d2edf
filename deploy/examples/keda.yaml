# Scales the Deployment of worker.yaml from zero, by the demand of its group: see docs/operate/scaling.md.
apiVersion: keda.sh/v1alpha1
kind: TriggerAuthentication
metadata:
  name: reviewers-waystation
spec:
  secretTargetRef:
    # With caCert, KEDA uses TLS.
    - {parameter: caCert, name: reviewers-waystation, key: ca.crt}
---
apiVersion: keda.sh/v1alpha1
kind: ScaledObject
metadata:
  name: reviewers
spec:
  scaleTargetRef:
    name: reviewers
    envSourceContainerName: worker
  minReplicaCount: 0
  maxReplicaCount: 20
  cooldownPeriod: 300 # seconds without work before the last worker stops
  triggers:
    - type: external-push
      authenticationRef:
        name: reviewers-waystation
      metadata:
        # The full name, because KEDA runs in another namespace. KEDA before 2.20 shares one connection, with the TLS
        # settings of the first trigger, among all triggers with the same text here. So end it with a name of your
        # own, which gRPC ignores, and change that name whenever the TriggerAuthentication's certificates change.
        scalerAddress: "dns:///waystation.waystation.svc.cluster.local:7400#reviewers-1"
        group: reviewers
        concurrency: "16" # of one worker
        # Workers that need minutes to warm up start this long before an expected peak. Remove it for quick ones.
        forecast: "5m"
        keyFromEnv: KEDA_KEY
