{{- define "waystation.bootstrapExpect" -}}
{{ .Values.bootstrapExpect | default .Values.replicas | int }}
{{- end -}}

{{/*
The first three pods, whatever the number of replicas. With the headless Service's name, three pods that are
added at once could find only each other, and create a second cluster. After a recovery, only one pod has the cluster.
*/}}
{{- define "waystation.join" -}}
{{- $seeds := list -}}
{{- range until (min 3 .Values.replicas | int) -}}
{{- $seeds = append $seeds (printf "%s-%d.%s:7402" (include "waystation.fullname" $) . (include "waystation.nodesDomain" $)) -}}
{{- end -}}
{{- with (.Values.recover).node -}}
{{- $seeds = append $seeds (printf "%s.%s:7402" . (include "waystation.nodesDomain" $)) | uniq -}}
{{- end -}}
{{- join "," $seeds -}}
{{- end -}}

{{- define "waystation.node.args" -}}
- --name=$(POD_NAME)
- --data-dir={{ include "waystation.dataDir" . }}
- --listen=0.0.0.0:7400
- --http=0.0.0.0:7401
- --gossip=0.0.0.0:7402
- --peer=0.0.0.0:7403
- --advertise=$(POD_NAME).{{ include "waystation.nodesDomain" . }}
- --gossip-advertise=$(POD_IP)
{{- if eq (int .Values.replicas) 1 }}
- --join=none
{{- else }}
- --join={{ include "waystation.join" . }}
{{- if not (or .Values.restore.enabled (.Values.recover).node) }}
- --bootstrap-expect={{ include "waystation.bootstrapExpect" . }}
{{- end }}
{{- end }}
- --stop-wait={{ int .Values.shutdown.stopWaitSeconds }}s
- --drain-delay={{ int .Values.shutdown.drainDelaySeconds }}s
- --drain-timeout={{ int .Values.shutdown.drainTimeoutSeconds }}s
- --gossip-key-file=/etc/waystation/keys/gossip.key
{{- if .Values.insecure }}
- --insecure
{{- else }}
- --require-keys
- --admin-key-file=/etc/waystation/keys/admin.key
- --tls-cert=/etc/waystation/tls/tls.crt
- --tls-key=/etc/waystation/tls/tls.key
- --peer-cert=/etc/waystation/peer/tls.crt
- --peer-key=/etc/waystation/peer/tls.key
- --peer-ca=/etc/waystation/peer/ca.crt
{{- end }}
{{- range $flag, $value := .Values.settings }}
{{- if not (kindIs "invalid" $value) }}
- {{ printf "--%s=%s" $flag (include "waystation.text" $value) | quote }}
{{- end }}
{{- end }}
{{- end -}}

{{- define "waystation.node.env" -}}
- name: POD_NAME
  valueFrom: {fieldRef: {fieldPath: metadata.name}}
- name: POD_IP
  valueFrom: {fieldRef: {fieldPath: status.podIP}}
{{- /* Kubernetes 1.35 and later copy this label from the machine. Without it the variable is empty. */}}
- name: WAYSTATION_ZONE
  valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
{{- /* For commands that are run with `kubectl exec`. */}}
- name: WAYSTATION_ADDR
  value: $(POD_NAME).{{ include "waystation.nodesDomain" . }}:7400
{{- include "waystation.credentials.env" (list . "admin.key") }}
{{- include "waystation.tracing.env" (.Values.monitoring.tracing | default dict) }}
{{- include "waystation.entries" .Values.extraEnv }}
{{- end -}}

{{- define "waystation.tracing.env" -}}
{{- if .endpoint }}
- name: WAYSTATION_OTLP_ENDPOINT
  value: {{ quote .endpoint }}
- name: OTEL_EXPORTER_OTLP_PROTOCOL
  value: {{ quote .protocol }}
- name: OTEL_TRACES_SAMPLER
  value: parentbased_traceidratio
- name: OTEL_TRACES_SAMPLER_ARG
  value: {{ quote .sampleRatio }}
{{- with .headersSecretName }}
- name: OTEL_EXPORTER_OTLP_HEADERS
  valueFrom: {secretKeyRef: {name: {{ quote . }}, key: headers}}
{{- end }}
{{- end }}
{{- end -}}

{{/* The secrets of a node, by the name of their folder in /etc/waystation. */}}
{{- define "waystation.node.secrets" -}}
keys: {{ include "waystation.keysSecret" . | quote }}
{{- if not .Values.insecure }}
tls: {{ include "waystation.tlsSecret" . | quote }}
peer: {{ include "waystation.peerSecret" . | quote }}
{{- end }}
{{- end -}}

{{/* Anti-affinity alone would stop spreading once each zone has a node. */}}
{{- define "waystation.node.placement" -}}
{{- $nodes := dict "matchLabels" (include "waystation.selector" (list . "node") | fromYaml) -}}
{{- $host := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $nodes -}}
{{- $zone := dict "topologyKey" "topology.kubernetes.io/zone" "labelSelector" $nodes -}}
{{- with .Values.placement -}}
affinity:
  {{- with .nodeAffinity }}
  nodeAffinity:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  podAntiAffinity:
    {{- if eq .hosts "required" }}
    requiredDuringSchedulingIgnoredDuringExecution:
      {{- toYaml (list $host) | nindent 6 }}
    {{- end }}
    preferredDuringSchedulingIgnoredDuringExecution:
      - weight: 100
        podAffinityTerm:
          {{- toYaml $zone | nindent 10 }}
      {{- if eq .hosts "preferred" }}
      - weight: 50
        podAffinityTerm:
          {{- toYaml $host | nindent 10 }}
      {{- end }}
topologySpreadConstraints:
  - maxSkew: 1
    whenUnsatisfiable: {{ ternary "DoNotSchedule" "ScheduleAnyway" (eq .zones "required") }}
    {{- toYaml $zone | nindent 4 }}
{{- with .priorityClassName }}
priorityClassName: {{ quote . }}
{{- end }}
{{- end -}}
{{- end -}}
