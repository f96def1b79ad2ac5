{{- /*
A drain may evict one guard node and one signer at a time.

The budgets are whole numbers of `minAvailable`. For `maxUnavailable` and for percentages, Kubernetes counts only the
StatefulSets that have a pod now, so each evicted pod would allow the next eviction (`getExpectedScale` in
pkg/controller/disruption). A pod must not be in two budgets: Kubernetes would never evict it.
*/ -}}
{{- $nodes := len .Values.guard.nodes -}}
{{- $here := include "interlock.guard.here" $ | fromJsonArray | uniq | len -}}
{{- /* Of two guard nodes, the quorum needs both. */ -}}
{{- $needed := dict "guard" (eq $nodes 2 | ternary $here (sub $here 1)) -}}
{{- $spare := 1 -}}
{{- range $signer := .Values.signers -}}
{{- $cosigners := include "interlock.cosigners" (dict "root" $ "signer" $signer) | fromJson -}}
{{- range $key, $threshold := include "interlock.splitKeys" $signer | fromJson -}}
{{- $spare = min $spare (sub (get $cosigners $key | len | add1) $threshold) -}}
{{- end -}}
{{- end -}}
{{- $_ := set $needed "signer" (sub (len .Values.signers) $spare) -}}
{{- range $component, $pods := $needed }}
{{- /* A budget of 0 protects nothing, and keeps a pod that is not ready on its machine. */ -}}
{{- if gt (int $pods) 0 }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $.Release.Name }}-{{ $component }}
  labels:
    {{- include "interlock.labels" (dict "root" $ "component" $component) | nindent 4 }}
spec:
  minAvailable: {{ $pods }}
  selector:
    matchLabels:
      {{- include "interlock.selector" (dict "root" $ "component" $component) | nindent 6 }}
{{- end }}
{{- end }}
