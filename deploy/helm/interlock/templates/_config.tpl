{{/* A value in TOML. Strings of JSON are strings of TOML too. */}}
{{- define "interlock.toml.value" -}}
{{- if kindIs "map" . -}}
{{- $fields := list -}}
{{- range $name, $value := . -}}
{{- $fields = append $fields (printf "%s = %s" (include "interlock.toml.name" $name) (include "interlock.toml.value" $value)) -}}
{{- end -}}
{{ "{" }}{{ join ", " $fields }}{{ "}" }}
{{- else if kindIs "slice" . -}}
{{- $items := list -}}
{{- range . -}}{{- $items = append $items (include "interlock.toml.value" .) -}}{{- end -}}
[{{ join ", " $items }}]
{{- else -}}
{{ toJson . }}
{{- end -}}
{{- end -}}

{{- define "interlock.toml.name" -}}
{{ regexMatch "^[A-Za-z0-9_-]+$" . | ternary . (toJson .) }}
{{- end -}}

{{- define "interlock.toml.fields" -}}
{{- range $name, $value := . }}
{{ include "interlock.toml.name" $name }} = {{ include "interlock.toml.value" $value }}
{{- end }}
{{- end -}}

{{/* A configuration file: its settings first, then its sections. */}}
{{- define "interlock.toml" -}}
{{- $settings := dict -}}
{{- $sections := dict -}}
{{- range $name, $value := . -}}
{{- if or (kindIs "map" $value) (and (kindIs "slice" $value) (kindIs "map" (first $value))) -}}
{{- $_ := set $sections $name $value -}}
{{- else -}}
{{- $_ := set $settings $name $value -}}
{{- end -}}
{{- end -}}
{{- include "interlock.toml.fields" $settings | trim }}
{{- range $name, $value := $sections }}
{{- if kindIs "map" $value }}

[{{ $name }}]
{{- include "interlock.toml.fields" $value }}
{{- else }}
{{- range $value }}

[[{{ $name }}]]
{{- include "interlock.toml.fields" . }}
{{- end }}
{{- end }}
{{- end }}
{{ end -}}

{{/* What all processes have in common: certificates, and health for other machines. */}}
{{- define "interlock.config.common" -}}
tls: {ca: ca.pem, cert: cert.pem, key: key.pem}
listen: {http: {{ printf "%s:%v" .root.Values.listen .port | quote }}, plain_http: true}
{{- if .root.Values.monitoring.tokenSecret }}
metrics: {token_file: /run/interlock/metrics/token}
{{- end }}
{{- end -}}

{{/* The IDs of the guard nodes that this release runs, in JSON. */}}
{{- define "interlock.guard.here" -}}
{{- $ids := list -}}
{{- if not .Values.guard.external -}}
{{- range .Values.guard.nodes }}{{ $ids = append $ids .id }}{{ end -}}
{{- else if .Values.guard.here -}}
{{- fail "guard.here: with guard.external, this release runs no guard node: remove one of the two" -}}
{{- end -}}
{{ .Values.guard.here | default $ids | toJson }}
{{- end -}}

{{/* Where signers, operators and other guard nodes reach a guard node. */}}
{{- define "interlock.guard.host" -}}
{{ .node.host | default (printf "%s-guard-%v.%s.svc" .root.Release.Name .node.id .root.Release.Namespace) }}
{{- end -}}

{{- define "interlock.node.toml" -}}
{{- $root := .root -}}
{{- $config := include "interlock.config.common" (dict "root" $root "port" 7402) | fromYaml -}}
{{- $_ := set $config "node_id" .node.id -}}
{{- $_ := set $config "cluster_id" $root.Values.clusterId -}}
{{- $_ := set $config "data_dir" "/var/lib/interlock/node" -}}
{{- with .node.region }}{{ $_ := set $config "region" . }}{{ end -}}
{{- range $port, $number := dict "peers" 7400 "clients" 7401 "https" 7403 -}}
{{- $_ := set $config.listen $port (printf "%s:%v" $root.Values.listen $number) -}}
{{- end -}}
{{- if not .node.joins -}}
{{- $members := list -}}
{{- range $root.Values.guard.nodes -}}
{{- if not .joins -}}
{{- $host := include "interlock.guard.host" (dict "root" $root "node" .) -}}
{{- $members = append $members (dict "id" .id "peer_address" (printf "%s:7400" $host) "client_address" (printf "%s:7401" $host)) -}}
{{- end -}}
{{- end -}}
{{- $_ := set $config "member" $members -}}
{{- end -}}
{{- include "interlock.toml" (merge $config (deepCopy $root.Values.guard.config)) }}
{{- end -}}

{{- define "interlock.signer.toml" -}}
{{- $root := .root -}}
{{- $config := include "interlock.config.common" (dict "root" $root "port" 7404) | fromYaml -}}
{{- $_ := set $config "state_dir" "/var/lib/interlock/signer" -}}
{{- $guards := list -}}
{{- range $root.Values.guard.nodes -}}
{{- $guards = append $guards (dict "id" .id "address" (printf "%s:7401" (include "interlock.guard.host" (dict "root" $root "node" .)))) -}}
{{- end -}}
{{- $_ := set $config "guard" $guards -}}
{{- $own := deepCopy .signer.config -}}
{{- if $own.ethereum -}}
{{- $service := printf "%s-ethereum" $root.Release.Name -}}
{{- $inside := printf "%s.%s" $service $root.Release.Namespace -}}
{{- $names := list "localhost" "127.0.0.1" $service $inside (printf "%s.svc" $inside) (printf "%s.svc.cluster.local" $inside) -}}
{{- $_ := set $own "ethereum" (merge $own.ethereum (dict "allowed_hosts" $names)) -}}
{{- $_ := set $own.ethereum "listen" (printf "%s:9000" $root.Values.listen) -}}
{{- end -}}
{{- if $own.tezos -}}
{{- $_ := set $config "tezos" (dict "listen" ($own.tezos.listen | default (printf "%s:6732" $root.Values.listen))) -}}
{{- end -}}
{{- $byKey := include "interlock.cosigners" . | fromJson -}}
{{- $_ := unset $own "cosigner" -}}
{{- range $key := $own.key -}}
{{- $_ := unset $key "cosigner" -}}
{{- $cosigners := list -}}
{{- range $name, $address := get $byKey $key.name | default dict -}}
{{- $cosigners = append $cosigners (dict "name" $name "address" $address) -}}
{{- end -}}
{{- if $cosigners }}{{ $_ := set $key "cosigner" $cosigners }}{{ end -}}
{{- end -}}
{{- if $byKey -}}
{{- $_ := set $config.listen "cosigners" (dig "listen" "cosigners" (printf "%s:7405" $root.Values.listen) $own) -}}
{{- end -}}
{{- include "interlock.toml" (merge $config $own) }}
{{- end -}}
