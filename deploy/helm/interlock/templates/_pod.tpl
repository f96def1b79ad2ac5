{{- define "interlock.selector" -}}
app.kubernetes.io/name: interlock
app.kubernetes.io/instance: {{ .root.Release.Name }}
app.kubernetes.io/component: {{ .component }}
{{- end -}}

{{- define "interlock.labels" -}}
{{ include "interlock.selector" . }}
app.kubernetes.io/version: {{ .root.Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .root.Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .root.Chart.Name .root.Chart.Version }}
{{- end -}}

{{/*
One process with its disk and its configuration.
  name:      of all its objects
  component: guard or signer
  process:   what the program runs: node or signer
  identity:  of its certificate, such as node-1
  config:    its configuration file
  settings:  values of the guard nodes, or of this signer
  serves:    labels by which Services send it requests
  first:     step that an operator runs once, `done`: files that exist afterwards, `lost`: what to do instead after the loss of a disk
*/}}
{{- define "interlock.process" -}}
{{- $values := .root.Values -}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .name }}
  labels:
    {{- include "interlock.labels" . | nindent 4 }}
data:
  {{ .process }}.toml: |
    {{- .config | nindent 4 }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .name }}
  labels:
    {{- include "interlock.labels" . | nindent 4 }}
spec:
  replicas: 1
  serviceName: {{ .service }}
  # An upgrade changes no running pod. The operator deletes one pod after the other (docs/operating/kubernetes.md).
  updateStrategy: {type: OnDelete}
  selector:
    matchLabels: &selector
      {{- include "interlock.selector" . | nindent 6 }}
      interlock/process: {{ .name }}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .settings.storage.className }}
        storageClassName: {{ . | quote }}
        {{- end }}
        resources: {requests: {storage: {{ .settings.storage.size | quote }}}}
  template:
    metadata:
      labels:
        {{- include "interlock.labels" . | nindent 8 }}
        interlock/process: {{ .name }}
        {{- range .serves }}
        {{ . }}: "true"
        {{- end }}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      # The program itself needs 12 seconds at most.
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        runAsUser: 7400
        runAsGroup: 7400
        fsGroup: 7400
        # Otherwise each start would change the mode of all files.
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      {{- with $values.image.pullSecrets }}
      imagePullSecrets:
        {{- range . }}
        - name: {{ . | quote }}
        {{- end }}
      {{- end }}
      {{- include "interlock.spread" . | nindent 6 }}
      {{- with .settings.pod }}
      {{- toYaml . | nindent 6 }}
      {{- end }}
      initContainers:
        # Waits for an operator if the disk is empty. Only an operator knows whether it is new or was lost.
        - name: {{ .first }}
          {{- include "interlock.container" . | nindent 10 }}
          command: [sh, -c]
          args:
            - |
              trap 'exit 143' TERM
              for file in "$@"; do
                  if [ ! -e "$file" ]; then
                      echo "$file does not exist."
                      echo 'If this is new, run: {{ .run }}'
                      echo '{{ .lost }}'
                  fi
                  until [ -e "$file" ]; do sleep 1 & wait $!; done
              done
              {{- if .split }}
              # New shares need a pod whose signer does not run.
              pause=/var/lib/interlock/pause
              [ ! -e $pause ] || echo "The signer starts when you remove $pause from its disk."
              while [ -e $pause ]; do sleep 1 & wait $!; done
              {{- end }}
            - {{ .first }}
            {{- range .done }}
            - {{ . | quote }}
            {{- end }}
      containers:
        - name: {{ .component }}
          {{- include "interlock.container" . | nindent 10 }}
          {{- if eq .process "signer" }}
          command: [interlock-signer, start]
          {{- else }}
          command: [interlock, {{ .process }}, start]
          {{- end }}
          ports:
            {{- range $name, $port := .ports }}
            - {name: {{ $name }}, containerPort: {{ $port }}}
            {{- end }}
          # Keystores and logs can take minutes to read.
          startupProbe:
            httpGet: {path: /livez, port: http}
            periodSeconds: 2
            failureThreshold: 900
          # Not /readyz: without a quorum no guard node is ready, and a restart cannot help.
          livenessProbe:
            httpGet: {path: /livez, port: http}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # It passes while one key can sign, so one bad key does not take all signers out of their Service.
          readinessProbe:
            httpGet: {path: /readyz, port: http}
            periodSeconds: 2
            timeoutSeconds: 2
          {{- if .serves }}
          # New requests go to other signers before this one stops.
          lifecycle: {preStop: {exec: {command: [sleep, "5"]}}}
          {{- end }}
      volumes:
        - name: config
          projected:
            defaultMode: 0440
            sources:
              - configMap: {name: {{ .name }}}
              {{- $isIssued := ne $values.certificates.issuer.name "" }}
              - secret:
                  name: {{ .name }}
                  items:
                    - {key: {{ $isIssued | ternary "tls.crt" (printf "%s.pem" .identity) }}, path: cert.pem}
                    - {key: {{ $isIssued | ternary "tls.key" (printf "%s.key" .identity) }}, path: key.pem}
                    {{- if not $values.certificates.caSecret }}
                    - {key: {{ $isIssued | ternary "ca.crt" "ca.pem" }}, path: ca.pem}
                    {{- end }}
              {{- with $values.certificates.caSecret }}
              - secret: {name: {{ . | quote }}, items: [{key: ca.pem, path: ca.pem}]}
              {{- end }}
        {{- with .settings.secrets }}
        - name: secrets
          projected:
            defaultMode: 0440
            sources:
              {{- range . }}
              - secret: {name: {{ . | quote }}}
              {{- end }}
        {{- end }}
        {{- with $values.monitoring.tokenSecret }}
        - name: metrics
          secret: {secretName: {{ . | quote }}, defaultMode: 0440, items: [{key: token, path: token}]}
        {{- end }}
        {{- with .settings.volumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
{{- end -}}

{{- define "interlock.container" -}}
{{- $image := .root.Values.image -}}
image: {{ printf "%s:%s" (required "image.repository is missing: set it to where you pushed the image, such as registry.example.org/interlock" $image.repository) ($image.tag | default .root.Chart.AppVersion) | quote }}
imagePullPolicy: {{ $image.pullPolicy }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- $env := .settings.env | default list }}
{{- if .settings.secrets }}
{{- /* The group of the pod can read these files. The program accepts this only in the directory that this variable names. */ -}}
{{- $env = append $env (dict "name" "CREDENTIALS_DIRECTORY" "value" "/run/interlock/secrets") }}
{{- end }}
env: {{ toJson $env }}
resources:
  {{- toYaml .settings.resources | nindent 2 }}
volumeMounts:
  - {name: config, mountPath: /etc/interlock, readOnly: true}
  - {name: data, mountPath: /var/lib/interlock}
  {{- if .settings.secrets }}
  - {name: secrets, mountPath: /run/interlock/secrets, readOnly: true}
  {{- end }}
  {{- if .root.Values.monitoring.tokenSecret }}
  - {name: metrics, mountPath: /run/interlock/metrics, readOnly: true}
  {{- end }}
  {{- with .settings.volumeMounts }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- end -}}

{{/* The Service by which other clusters reach the process `.name`, if its `.settings` ask for one. */}}
{{- define "interlock.publicService" -}}
{{- if dig "publicService" "type" "" .settings }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ .name }}-public
  labels:
    {{- include "interlock.labels" . | nindent 4 }}
  annotations:
    {{- toYaml (.settings.publicService.annotations | default dict) | nindent 4 }}
spec:
  type: {{ .settings.publicService.type }}
  publishNotReadyAddresses: true
  # Keeps the address of the caller, which limits and policies need.
  externalTrafficPolicy: Local
  selector: {interlock/process: {{ .name }}}
  ports:
    {{- range .ports }}
    - {name: {{ first . }}, port: {{ last . }}}
    {{- end }}
{{- end }}
{{- end -}}

{{/* One machine for each process of a kind, and as many zones as possible. */}}
{{- define "interlock.spread" -}}
{{- $isRequired := eq .root.Values.spread "required" -}}
affinity:
  podAntiAffinity:
    {{- if $isRequired }}
    requiredDuringSchedulingIgnoredDuringExecution:
      - topologyKey: kubernetes.io/hostname
        labelSelector: {matchLabels: &peers {{ include "interlock.selector" . | fromYaml | toJson }}}
    {{- else }}
    preferredDuringSchedulingIgnoredDuringExecution:
      - weight: 100
        podAffinityTerm:
          topologyKey: kubernetes.io/hostname
          labelSelector: {matchLabels: &peers {{ include "interlock.selector" . | fromYaml | toJson }}}
    {{- end }}
topologySpreadConstraints:
  - topologyKey: topology.kubernetes.io/zone
    maxSkew: 1
    whenUnsatisfiable: {{ $isRequired | ternary "DoNotSchedule" "ScheduleAnyway" }}
    labelSelector: {matchLabels: *peers}
{{- end -}}
