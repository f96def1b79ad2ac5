{{- $root := . -}}
{{- with .Values.certificates.issuer }}
{{- if .name }}
{{- $issuer := . }}
{{- $owners := dict }}
{{- range include "interlock.guard.here" $ | fromJsonArray }}{{ $_ := set $owners (printf "guard-%d" (int .)) (printf "%d.node" (int .)) }}{{ end }}
{{- range $root.Values.signers }}{{ $_ := set $owners (printf "signer-%s" .name) (printf "%s.signer" .name) }}{{ end }}
{{- $keys := dict }}
{{- range $root.Values.certificates.teams }}
{{- $name := printf "%s-%s" .role .name }}
{{- if hasKey $owners $name }}{{ fail (printf "certificates.teams: %s %s is repeated: give it all its keys in one entry" .role .name) }}{{ end }}
{{- $_ := set $owners $name (printf "%s.%s.limited" .name .role) }}
{{- $_ := set $keys $name .keys }}
{{- end }}
{{- range $name, $owner := $owners }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ $root.Release.Name }}-{{ $name }}
  labels:
    {{- include "interlock.labels" (dict "root" $root "component" "certificate") | nindent 4 }}
spec:
  secretName: {{ $root.Release.Name }}-{{ $name }}
  dnsNames: [{{ $owner }}.interlock]
  {{- with get $keys $name }}
  uris:
    {{- range . }}
    - {{ printf "interlock:key:%s" . | quote }}
    {{- end }}
  {{- end }}
  usages: [digital signature, client auth, server auth]
  duration: 2160h
  # Warnings begin 30 days before the expiry.
  renewBefore: 960h
  privateKey: {algorithm: ECDSA, size: 256, encoding: PKCS8, rotationPolicy: Always}
  issuerRef: {name: {{ $issuer.name | quote }}, kind: {{ $issuer.kind }}, group: cert-manager.io}
{{- end }}
{{- else if $root.Values.certificates.teams }}
{{- fail "certificates.teams needs certificates.issuer. Without cert-manager, use `interlock pki issue --key`" }}
{{- end }}
{{- end }}
