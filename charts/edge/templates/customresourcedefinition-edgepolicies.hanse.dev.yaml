# Made by `make generate` from the Kustomize manifests.
{{- if .Values.crds.enabled }}
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: edgepolicies.hanse.dev
  labels:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/part-of: hanse
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    helm.sh/resource-policy: keep
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  group: hanse.dev
  names:
    kind: EdgePolicy
    listKind: EdgePolicyList
    plural: edgepolicies
    singular: edgepolicy
    shortNames:
    - epol
    categories:
    - hanse
  scope: Namespaced
  versions:
  - name: v1alpha1
    served: true
    storage: true
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Enforced
      type: string
      jsonPath: .status.conditions[?(@.type=="Enforced")].status
    - name: Reason
      type: string
      jsonPath: .status.conditions[?(@.type=="Enforced")].reason
    - name: Awaiting-Approval
      type: string
      jsonPath: .status.awaitingApproval
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
    schema:
      openAPIV3Schema:
        type: object
        description: EdgePolicy specifies which trainings a data owner allows on an edge. Without one, nothing runs.
        properties:
          apiVersion:
            type: string
            description: apiVersion is hanse.dev/v1alpha1.
          kind:
            type: string
            description: kind is EdgePolicy.
          metadata:
            type: object
            properties:
              name:
                type: string
                maxLength: 63
                pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
          spec:
            description: spec has the owner's rules. May change at any time.
            properties:
              rules:
                description: rules are the owner's rules. A training runs if one allows it and none denies it. No
                  default. At most 64 items. May change at any time.
                items:
                  properties:
                    name:
                      description: name is the rule's name, which messages quote. Required. At most 63 characters.
                        May change at any time.
                      maxLength: 63
                      minLength: 1
                      pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                      type: string
                    effect:
                      description: effect specifies whether a matching training is allowed or denied. Default "Allow".
                        One of Allow, Deny. May change at any time.
                      enum:
                      - Allow
                      - Deny
                      type: string
                    serve:
                      description: serve specifies whether the models of matching trainings may answer requests
                        at this edge. Deny takes precedence over other rules. Without it, the rule allows no service.
                        No default. One of Allow, Deny. May change at any time.
                      enum:
                      - Allow
                      - Deny
                      type: string
                    trainings:
                      description: trainings are the trainings that match; without it, all. No default. At most
                        64 items. May change at any time.
                      items:
                        properties:
                          hub:
                            description: hub is a pattern of the hub's name; * matches any text. Default "*". At
                              most 253 characters. May change at any time.
                            maxLength: 253
                            minLength: 1
                            type: string
                          namespace:
                            description: namespace is a pattern of the namespace; * matches any text. Default "*".
                              At most 253 characters. May change at any time.
                            maxLength: 253
                            minLength: 1
                            type: string
                          name:
                            description: name is a pattern of the name; * matches any text. Default "*". At most
                              253 characters. May change at any time.
                            maxLength: 253
                            minLength: 1
                            type: string
                        type: object
                      maxItems: 64
                      type: array
                      x-kubernetes-list-type: atomic
                    datasets:
                      description: datasets are the data sets that match, by spec.name; without it, all. No default.
                        At most 256 items. May change at any time.
                      items:
                        maxLength: 63
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                        type: string
                      maxItems: 256
                      type: array
                      x-kubernetes-list-type: set
                    apps:
                      description: apps specifies which apps match; without it, all. No default. May change at any
                        time.
                      properties:
                        digests:
                          description: digests are the digests of apps; without it, every app matches. No default.
                            At most 256 items. May change at any time.
                          items:
                            maxLength: 71
                            pattern: ^sha256:[0-9a-f]{64}$
                            type: string
                          maxItems: 256
                          type: array
                          x-kubernetes-list-type: set
                        signedBy:
                          description: 'signedBy are names of keys, one of which must have signed the app; without
                            it, no signature is needed. Not available yet: no app matches. No default. At most 32
                            items. May change at any time.'
                          items:
                            maxLength: 63
                            minLength: 1
                            pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                            type: string
                          maxItems: 32
                          type: array
                          x-kubernetes-list-type: set
                      type: object
                    images:
                      description: images are patterns of client images in which * matches any text, for example
                        *@sha256:* for images named by digest. Without it, all images match, but in a rule with
                        apps.digests only the edge's own client image. No default. At most 64 items. May change
                        at any time.
                      items:
                        maxLength: 1024
                        minLength: 1
                        type: string
                      maxItems: 64
                      type: array
                      x-kubernetes-list-type: set
                    strategies:
                      description: strategies are the strategies that match, by name; without it, all, including
                        an app's own ServerApp. No default. At most 64 items. May change at any time.
                      items:
                        maxLength: 128
                        minLength: 1
                        type: string
                      maxItems: 64
                      type: array
                      x-kubernetes-list-type: set
                    privacy:
                      description: privacy is the privacy that a training must promise; without it, none. No default.
                        May change at any time.
                      properties:
                        differentialPrivacy:
                          description: differentialPrivacy is the differential privacy that a training must promise.
                            No default. May change at any time.
                          properties:
                            maximumEpsilon:
                              description: maximumEpsilon is the largest accepted privacy budget; a training that
                                promises none does not match. No default. At most 42 characters. May change at any
                                time.
                              maxLength: 42
                              pattern: ^[0-9]{1,18}(\.[0-9]{1,18})?([eE][-+]?[0-9]{1,2})?$
                              type: string
                          type: object
                      type: object
                    limits:
                      description: limits are the most that a training may use; without it, there is no limit. No
                        default. May change at any time.
                      properties:
                        cpu:
                          description: cpu is how much CPU a client may use at most, in cores. No default. At most
                            31 characters. May change at any time.
                          anyOf:
                          - type: integer
                          - type: string
                          maxLength: 31
                          pattern: ^[0-9]{1,18}(\.[0-9]{1,9})?(m|k|M|G|T|P|E|Ki|Mi|Gi|Ti|Pi|Ei)?$
                          x-kubernetes-int-or-string: true
                        memory:
                          description: memory is how much memory a client may use at most, in bytes. No default.
                            At most 31 characters. May change at any time.
                          anyOf:
                          - type: integer
                          - type: string
                          maxLength: 31
                          pattern: ^[0-9]{1,18}(\.[0-9]{1,9})?(m|k|M|G|T|P|E|Ki|Mi|Gi|Ti|Pi|Ei)?$
                          x-kubernetes-int-or-string: true
                        gpus:
                          description: gpus is how many GPUs a client may use at most. No default. Range 0 to 1024.
                            May change at any time.
                          maximum: 1024
                          minimum: 0
                          type: integer
                          format: int32
                        rounds:
                          description: rounds is how many rounds a training may have at most. No default. Range
                            1 to 1000000. May change at any time.
                          maximum: 1000000
                          minimum: 1
                          type: integer
                          format: int32
                        egressBytesPerDay:
                          description: egressBytesPerDay is how many bytes all trainings of the rule together may
                            send in a day (UTC). If several rules allow a training, the lowest limit applies. No
                            default. At most 31 characters. May change at any time.
                          anyOf:
                          - type: integer
                          - type: string
                          maxLength: 31
                          pattern: ^[0-9]{1,18}(\.[0-9]{1,9})?(m|k|M|G|T|P|E|Ki|Mi|Gi|Ti|Pi|Ei)?$
                          x-kubernetes-int-or-string: true
                        minimumExamples:
                          description: minimumExamples is how many examples a data set must have at least. No default.
                            Range 1 to 9007199254740992. May change at any time.
                          maximum: 9007199254740992
                          minimum: 1
                          type: integer
                          format: int64
                      type: object
                    schedule:
                      description: schedule specifies when clients may run; without it, always. No default. May
                        change at any time.
                      properties:
                        windows:
                          description: 'windows are when clients may run, each as days, times and zone: Mon-Fri
                            20:00-06:00 Europe/Zurich; UTC without a zone, and an end before its start is on the
                            next day. Required. At most 32 items. May change at any time.'
                          items:
                            maxLength: 128
                            pattern: ^(Mon|Tue|Wed|Thu|Fri|Sat|Sun)(-(Mon|Tue|Wed|Thu|Fri|Sat|Sun))?(,(Mon|Tue|Wed|Thu|Fri|Sat|Sun)(-(Mon|Tue|Wed|Thu|Fri|Sat|Sun))?)*
                              ([01]?[0-9]|2[0-3]):[0-5][0-9]-(([01]?[0-9]|2[0-3]):[0-5][0-9]|24:00)( [A-Za-z][A-Za-z0-9_+/-]*)?$
                            type: string
                          maxItems: 32
                          minItems: 1
                          type: array
                          x-kubernetes-list-type: set
                      required:
                      - windows
                      type: object
                    approval:
                      description: approval is whether a person must approve each training. Default "Automatic".
                        One of Automatic, Manual. May change at any time.
                      enum:
                      - Automatic
                      - Manual
                      type: string
                  required:
                  - name
                  type: object
                  x-kubernetes-validations:
                  - fieldPath: .serve
                    message: a rule that denies trainings allows no service; leave serve out
                    rule: '!has(self.serve) || self.serve == ''Deny'' || self.effect == ''Allow'''
                maxItems: 64
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
            type: object
            default: {}
          status:
            description: status is written by the edge agent. Set by the edge agent.
            properties:
              observedGeneration:
                description: observedGeneration is the metadata.generation that the status describes; -1 before
                  the first. Set by the edge agent.
                maximum: 4611686018427387904
                minimum: -1
                type: integer
                format: int64
              awaitingApproval:
                description: awaitingApproval are the trainings that wait for the owner's approval, as NAMESPACE/NAME.
                  At most 100 items. Set by the edge agent.
                items:
                  maxLength: 317
                  type: string
                maxItems: 100
                type: array
                x-kubernetes-list-type: set
              audit:
                description: audit is the end of the edge's audit log, read every 10 seconds. Set by the edge agent.
                properties:
                  sequence:
                    description: sequence is the number of the last line. Set by the edge agent.
                    default: 0
                    maximum: 4611686018427387904
                    minimum: 0
                    type: integer
                    format: int64
                  head:
                    description: head is the hash of this line. At most 71 characters. Set by the edge agent.
                    maxLength: 71
                    pattern: ^sha256:[0-9a-f]{64}$
                    type: string
                  publicKey:
                    description: publicKey verifies the lines, as PEM. At most 256 characters. Set by the edge agent.
                    default: ''
                    maxLength: 256
                    type: string
                  storage:
                    description: storage says whether the log outlives the agent's pod, and why not. At most 32768
                      characters. Set by the edge agent.
                    default: ''
                    maxLength: 32768
                    type: string
                type: object
              conditions:
                description: conditions are the object's conditions, one of each type. At most 16 items. Set by
                  the edge agent.
                items:
                  properties:
                    type:
                      description: type is the condition's type, in CamelCase. At most 128 characters. Set by Hanse.
                      maxLength: 128
                      minLength: 1
                      type: string
                    status:
                      description: status is the condition's status. One of True, False, Unknown. Set by Hanse.
                      enum:
                      - 'True'
                      - 'False'
                      - Unknown
                      type: string
                    reason:
                      description: reason is why, as one CamelCase word. At most 128 characters. Set by Hanse.
                      maxLength: 128
                      minLength: 1
                      type: string
                    message:
                      description: message is one sentence for people with the next step. At most 32768 characters.
                        Set by Hanse.
                      maxLength: 32768
                      type: string
                    lastTransitionTime:
                      description: lastTransitionTime is when status last changed. Set by Hanse.
                      format: date-time
                      type: string
                    observedGeneration:
                      description: observedGeneration is the metadata.generation that the condition describes. Set
                        by Hanse.
                      maximum: 4611686018427387904
                      minimum: 0
                      type: integer
                      format: int64
                  required:
                  - type
                  - status
                  - reason
                  - lastTransitionTime
                  type: object
                maxItems: 16
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
            type: object
            default:
              observedGeneration: -1
{{- end }}
