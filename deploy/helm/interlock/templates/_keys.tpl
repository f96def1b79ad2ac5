{{/* What the keys of a signer need from the chart. Each template gives JSON. */}}

{{/* The threshold of each split key of a signer, by the name of the key. */}}
{{- define "interlock.splitKeys" -}}
{{- $thresholds := dict -}}
{{- range .config.key -}}
{{- if eq (dig "store" "kind" "" .) "share" }}{{ $_ := set $thresholds .name .store.threshold }}{{ end -}}
{{- end -}}
{{ toJson $thresholds }}
{{- end -}}

{{/*
For each split key of `.signer`, the address of each cosigner: the signers of this release with a share of that key, and
those that the key names. If it names none, those that the signer names.
*/}}
{{- define "interlock.cosigners" -}}
{{- $release := .root.Release -}}
{{- $split := include "interlock.splitKeys" .signer | fromJson -}}
{{- $byKey := dict -}}
{{- $all := dict -}}
{{- $hasOwnLists := false -}}
{{- range $key := .signer.config.key -}}
{{- if hasKey $split $key.name -}}
{{- $addresses := dict -}}
{{- range $other := $.root.Values.signers -}}
{{- range $other.config.key -}}
{{- if and (eq .name $key.name) (eq (dig "store" "kind" "" .) "share") -}}
{{- $host := printf "%s-signer-%s-0.%s-signers.%s.svc" $release.Name $other.name $release.Name $release.Namespace -}}
{{- $_ := set $addresses $other.name (printf "%s:7405" $host) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- range $key.cosigner | default $.signer.config.cosigner }}{{ $_ := set $addresses .name .address }}{{ end -}}
{{- /* So all signers can have the same list. */ -}}
{{- $_ := set $byKey $key.name (unset $addresses $.signer.name) -}}
{{- $all = merge $all $addresses -}}
{{- if hasKey $key "cosigner" }}{{ $hasOwnLists = true }}{{ end -}}
{{- end -}}
{{- end -}}
{{- /* If one list fits each threshold, all keys have it: values may leave out a share that is not deployed. */ -}}
{{- range $split }}{{ if le (mul 2 .) (len $all | add1) }}{{ $hasOwnLists = true }}{{ end }}{{ end -}}
{{- if not $hasOwnLists }}{{ range $key, $_ := $split }}{{ $_ := set $byKey $key $all }}{{ end }}{{ end -}}
{{ toJson $byKey }}
{{- end -}}

{{/* The name of each Tezos key of a signer, by its form in the names of Kubernetes. */}}
{{- define "interlock.tezosKeys" -}}
{{- $names := dict -}}
{{- range .config.key -}}
{{- if eq (.protocol | default "") "tezos" -}}
{{- $_ := set $names (regexReplaceAll "[^a-z0-9]+" (lower .name) "-" | trimAll "-") .name -}}
{{- end -}}
{{- end -}}
{{ toJson $names }}
{{- end -}}

{{/* The Secrets that a pod with these settings can read, apart from its certificate. */}}
{{- define "interlock.secrets" -}}
{{- $names := .secrets | default list -}}
{{- range .volumes -}}
{{- $names = append $names (dig "secret" "secretName" "" .) -}}
{{- range dig "projected" "sources" list . }}{{ $names = append $names (dig "secret" "name" "" .) }}{{ end -}}
{{- end -}}
{{ compact $names | toJson }}
{{- end -}}

{{/* The values of `.signer`, with the defaults. */}}
{{- define "interlock.signer.settings" -}}
{{ merge (omit (deepCopy .signer) "name" "config") (deepCopy .root.Values.signerDefaults) | toJson }}
{{- end -}}

{{/* Refuses values with which `.signer` would not start, or with which one pod could read several shares. Gives nothing. */}}
{{- define "interlock.signer.check" -}}
{{- $root := .root -}}
{{- $name := .signer.name -}}
{{- $split := include "interlock.splitKeys" .signer | fromJson -}}
{{- $cosigners := include "interlock.cosigners" . | fromJson -}}
{{- range .signer.config.key -}}
{{- if and (hasKey . "cosigner") (not (hasKey $split .name)) -}}
{{- fail (printf "signer %s: key %s has cosigners, but is not split: remove them, or set store.kind: share" $name .name) -}}
{{- end -}}
{{- end -}}
{{- range $key, $threshold := $split -}}
{{- $count := get $cosigners $key | len | add1 -}}
{{- if or (eq $count 1) (gt (int $threshold) $count) (le (mul 2 $threshold) $count) -}}
{{- fail (printf "signer %s: key %s has threshold %v and %d signers: it needs two signers or more, and a threshold of more than half of them. Name signers of other releases in the cosigner list of the key, or in config.cosigner" $name $key $threshold $count) -}}
{{- end -}}
{{- end -}}
{{- if $split -}}
{{- $pods := dict "the guard nodes" $root.Values.guard -}}
{{- range $other := $root.Values.signers -}}
{{- $_ := set $pods (printf "signer %s" $other.name) (include "interlock.signer.settings" (dict "root" $root "signer" $other) | fromJson) -}}
{{- end -}}
{{- $own := printf "signer %s" $name -}}
{{- range $secret := include "interlock.secrets" (get $pods $own) | fromJsonArray -}}
{{- range $other, $settings := omit $pods $own -}}
{{- if has $secret (include "interlock.secrets" $settings | fromJsonArray) -}}
{{- fail (printf "%s has a share, but %s can read its Secret %s too: give each signer of a split key its own Secrets, with only its own share" $own $other $secret) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- else if or .signer.config.cosigner .signer.config.listen -}}
{{- fail (printf "signer %s: cosigner and listen are only for split keys, but no key has store.kind: share" $name) -}}
{{- end -}}
{{- $tezos := .signer.config.tezos | default dict -}}
{{- if include "interlock.tezosKeys" .signer | fromJson -}}
{{- if not (or $tezos.authorized_keys $tezos.any_client (dig "https" "known_clients" "" $tezos) (dig "https" "client_ca" "" $tezos)) -}}
{{- fail (printf "signer %s: say who can sign with its Tezos keys: set config.tezos.authorized_keys, or config.tezos.any_client if the network policy protects the port" $name) -}}
{{- end -}}
{{- else if hasKey .signer.config "tezos" -}}
{{- fail (printf "signer %s: config.tezos is only for Tezos keys, but no key has protocol: tezos" $name) -}}
{{- end -}}
{{- end -}}
