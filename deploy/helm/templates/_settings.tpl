{{/* What is wrong with the value settings, as a list. A node would refuse the same, but only once its pod was replaced. */}}
{{- define "waystation.settings.faults" -}}
{{- $faults := list -}}
{{- $owners := dict "bootstrap-expect" "bootstrapExpect" "join" "replicas" "insecure" "insecure" "require-keys" "insecure" -}}
{{- range list "stop-wait" "drain-delay" "drain-timeout" }}{{ $_ := set $owners . "shutdown" }}{{ end -}}
{{- range list "gossip-key-file" "admin-key-file" }}{{ $_ := set $owners . "keys.secretName" }}{{ end -}}
{{- range list "tls-cert" "tls-key" "peer-cert" "peer-key" "peer-ca" }}{{ $_ := set $owners . "tls" }}{{ end -}}
{{- range list "name" "data-dir" "listen" "http" "gossip" "peer" "advertise" "gossip-advertise" }}{{ $_ := set $owners . "" }}{{ end -}}
{{- $kinds := dict -}}
{{- range $kind := .Files.Get "files/settings.yaml" | fromYamlArray -}}
{{- range .flags }}{{ $_ := set $kinds . $kind }}{{ end -}}
{{- end -}}

{{- range $flag, $value := .Values.settings -}}
{{- $kind := get $kinds $flag -}}
{{- $fault := "" -}}
{{- if hasKey $owners $flag -}}
{{- $remedy := get $owners $flag | printf "use the value %s instead" -}}
{{- $fault = print "the chart sets this flag: " (ternary "remove it" $remedy (empty (get $owners $flag))) -}}
{{- else if kindIs "invalid" $value -}}
{{- else if not $kind -}}
{{- $similar := list -}}
{{- range concat (keys $kinds) (keys $owners) | sortAlpha -}}
{{- if or (hasPrefix (trunc 5 $flag) .) (hasSuffix (trunc -6 $flag) .) }}{{ $similar = append $similar . }}{{ end -}}
{{- end -}}
{{- $fault = print "a node has no such flag: " (ternary "docs/reference/commands.md lists them" (printf "did you mean %s?" (join " or " $similar)) (empty $similar)) -}}
{{- else if not (include "waystation.text" $value | regexMatch $kind.pattern) -}}
{{- $fault = printf "%q: want %s" (include "waystation.text" $value) $kind.want -}}
{{- end -}}
{{- with $fault }}{{ $faults = append $faults (printf "settings.%s: %s" $flag .) }}{{ end -}}
{{- end -}}
{{- toYaml $faults -}}
{{- end -}}
