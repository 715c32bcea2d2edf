{{/*
`helm upgrade --reuse-values` renders with the defaults of the previous chart. So a value that was added later may
be missing, and is read as (.Values.parent).child.
*/}}

{{/* Kubernetes appends up to 11 characters to the names of StatefulSets and CronJobs, and allows 63. */}}
{{- define "waystation.fullname" -}}
{{- $name := ternary .Release.Name (printf "%s-waystation" .Release.Name) (contains "waystation" .Release.Name) -}}
{{- .Values.fullnameOverride | default $name -}}
{{- end -}}

{{/*
The text of a value that may lack quotes. Helm reads numbers as floats, and would print 1000000 as 1e+06.
The schema refuses most fractions, because YAML reads 1.10 as 1.1.
*/}}
{{- define "waystation.text" -}}
{{ ternary . (toJson .) (kindIs "string" .) }}
{{- end -}}

{{/* A map whose values Kubernetes wants as text, such as labels. Takes a list of maps, of which earlier ones win. */}}
{{- define "waystation.texts" -}}
{{- $all := dict -}}
{{- range $map := reverse . -}}
{{- range $key, $value := $map }}{{ $_ := set $all $key (include "waystation.text" $value) }}{{ end -}}
{{- end -}}
{{- toYaml $all -}}
{{- end -}}

{{/* The labels that select one component's pods. Takes (list . COMPONENT). */}}
{{- define "waystation.selector" -}}
app.kubernetes.io/name: waystation
app.kubernetes.io/instance: {{ (first .).Release.Name | quote }}
app.kubernetes.io/component: {{ last . }}
{{- end -}}

{{/* All labels of an object. Takes (list . COMPONENT), or (list . COMPONENT LABELS). */}}
{{- define "waystation.labels" -}}
{{- $root := first . -}}
{{- $chart := printf "%s-%s" $root.Chart.Name $root.Chart.Version | replace "+" "_" | trunc 63 -}}
{{- $own := include "waystation.selector" (slice . 0 2) | fromYaml -}}
{{- $release := dict "app.kubernetes.io/managed-by" $root.Release.Service "helm.sh/chart" $chart -}}
{{- include "waystation.texts" (list $own $release (slice . 2 | first) $root.Values.commonLabels) -}}
{{- end -}}

{{/* The annotations of an object, if it has any. Takes them. */}}
{{- define "waystation.annotations" -}}
{{- with . }}
annotations:
  {{- include "waystation.texts" (list .) | nindent 2 }}
{{- end }}
{{- end -}}

{{- define "waystation.image" -}}
{{- with .Values.image -}}
{{- if kindIs "float64" .tag }}{{ fail "image.tag is a number, and YAML reads one with a leading 0 as octal: put it in quotes" }}{{ end -}}
{{- if .digest }}{{ .repository }}@{{ .digest }}{{ else }}{{ .repository }}:{{ .tag | default $.Chart.AppVersion | include "waystation.text" }}{{ end -}}
{{- end -}}
{{- end -}}

{{/* Not the volume's root, which has lost+found, and which `restore` could not create by renaming. */}}
{{- define "waystation.dataDir" -}}/data/node{{- end -}}

{{/* The full name of the Service for clients. */}}
{{- define "waystation.host" -}}
{{ include "waystation.fullname" . }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end -}}

{{/* The full name of the headless Service. Each pod's name is below it. */}}
{{- define "waystation.nodesDomain" -}}
{{ include "waystation.fullname" . }}-nodes.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end -}}

{{- define "waystation.keysSecret" -}}
{{ .Values.keys.secretName | default (printf "%s-keys" (include "waystation.fullname" .)) }}
{{- end -}}

{{- define "waystation.tlsSecret" -}}
{{ .Values.tls.secretName | default (printf "%s-tls" (include "waystation.fullname" .)) }}
{{- end -}}

{{- define "waystation.peerSecret" -}}
{{- $own := printf "%s-peer" (include "waystation.fullname" .) -}}
{{ .Values.tls.peerSecretName | default (ternary $own (include "waystation.tlsSecret" .) (eq .Values.tls.source "cert-manager")) }}
{{- end -}}

{{- define "waystation.monitorSecret" -}}
{{ .Values.monitoring.serviceMonitor.secretName | default (printf "%s-monitor" (include "waystation.fullname" .)) }}
{{- end -}}

{{/* The hosts that the certificate for clients must name, separated by commas. */}}
{{- define "waystation.clientHosts" -}}
{{- $name := include "waystation.fullname" . -}}
{{- $hosts := list (include "waystation.host" .) (printf "*.%s" (include "waystation.nodesDomain" .)) -}}
{{- $hosts = concat $hosts (list (printf "%s.%s.svc" $name .Release.Namespace) (printf "%s.%s" $name .Release.Namespace) $name) -}}
{{- concat $hosts (list .Values.external.host) .Values.tls.certManager.extraHosts | compact | uniq | join "," -}}
{{- end -}}
