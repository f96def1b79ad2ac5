{{- $root := . -}}
{{- $ids := list -}}
{{- range .Values.guard.nodes }}{{ $ids = append $ids (int .id) }}{{ end -}}
{{- if ne (len $ids) (len (uniq $ids)) }}{{ fail "guard.nodes: an ID is repeated: each guard node needs its own ID" }}{{ end -}}
{{- $here := list -}}
{{- range include "interlock.guard.here" $ | fromJsonArray }}{{ $here = append $here (int .) }}{{ end -}}
{{- range $here }}{{ if not (has . $ids) }}{{ fail (printf "guard.here: node %v is not in guard.nodes" .) }}{{ end }}{{ end -}}
{{- if and $here (not .Values.clusterId) }}{{ fail "clusterId is missing: copy cluster_id from a node.toml of `interlock setup`" }}{{ end -}}
{{- range $node := .Values.guard.nodes }}
{{- if and (not $node.host) (ne (len $here) (len $ids)) }}
{{- fail (printf "guard.nodes: node %v needs a host, because some guard nodes run in other clusters or releases" (int $node.id)) }}
{{- end }}
{{- if has (int $node.id) $here }}
{{- $id := int $node.id }}
{{- $name := printf "%s-guard-%d" $root.Release.Name $id }}
{{- $about := dict "root" $root "component" "guard" }}
{{- $format := printf "kubectl exec -n %s %s-0 -c format -- interlock node format%s" $root.Release.Namespace $name (ternary " --join" "" (default false $node.joins)) }}
---
{{ include "interlock.process" (dict
  "root" $root "component" "guard" "name" $name "service" $name "process" "node" "identity" (printf "node-%d" $id)
  "config" (include "interlock.node.toml" (dict "root" $root "node" $node))
  "settings" $root.Values.guard "ports" (dict "peers" 7400 "clients" 7401 "http" 7402 "https" 7403)
  "first" "format" "done" (list "/var/lib/interlock/node/identity") "run" $format
  "lost" (printf "If guard node %d ever ran, its disk is lost. Never format it again: replace it under a new ID." $id)) }}
---
# Other guard nodes must find it before it is ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels:
    {{- include "interlock.labels" $about | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {interlock/process: {{ $name }}}
  ports:
    {{- range $port, $number := dict "peers" 7400 "clients" 7401 "http" 7402 "https" 7403 }}
    - {name: {{ $port }}, port: {{ $number }}}
    {{- end }}
{{- include "interlock.publicService" (dict
  "root" $root "component" "guard-public" "name" $name "settings" $root.Values.guard
  "ports" (list (list "peers" 7400) (list "clients" 7401))) }}
{{- end }}
{{- end }}
