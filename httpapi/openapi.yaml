openapi: 3.1.0
info:
  title: Psych for Go
  version: "1"
  summary: Start, follow and manage agent Runs and their MCP connections.
  description: |
    Every route under /v1 except this document needs a bearer token, which identifies one principal of one tenant.
    A resource that the caller may not see returns 404. An error has a kind, as in records, and a message that can
    be shown to the user.

    On any route, a token with the delegate role may name another principal of its tenant in the Psych-Principal header,
    which the operator can rename. The request then has no roles and reaches only that principal's resources. It may
    approve that principal's calls if the token has the approver role. Any other token that sends the header gets 403.

    A request ends when its token is revoked, expires or loses a role, or its principal is erased. A stream closes, and
    a request that has no response yet gets 401, or 403 if its tenant is denied. A Run that it started continues.
    503 means that a dependency is unavailable or the store's disk is full; repeat the request later.
security:
  - bearer: []
paths:
  /healthz:
    get:
      operationId: healthz
      summary: Liveness check
      security: []
      responses:
        "200": {description: The process is alive, content: {application/json: {schema: {type: object}}}}
  /readyz:
    get:
      operationId: readyz
      summary: Readiness check of the runtime, the store and the model endpoint
      security: []
      parameters:
        - name: exclude
          in: query
          schema: {enum: [model]}
          description: Skip the model check. Recommended for load balancers, so that reads and approvals work during a model outage
      responses:
        "200": {$ref: "#/components/responses/Readiness"}
        "400": {$ref: "#/components/responses/Error"}
        "503": {$ref: "#/components/responses/Readiness"}
  /metrics:
    get:
      operationId: metrics
      summary: Get Prometheus metrics (operators only)
      responses:
        "200": {description: In Prometheus's text format, content: {text/plain: {schema: {type: string}}}}
        default: {$ref: "#/components/responses/Error"}
  /v1/openapi.yaml:
    get:
      operationId: document
      summary: This document
      security: []
      responses:
        "200": {description: The document, content: {application/yaml: {schema: {}}}}
  /v1/caller:
    get:
      operationId: readCaller
      summary: Get the caller's scope and roles
      responses:
        "200":
          description: The caller
          content:
            application/json:
              schema:
                type: object
                additionalProperties: false
                required: [scope, roles]
                properties:
                  scope: {$ref: "#/components/schemas/Scope"}
                  roles: {type: array, items: {$ref: "#/components/schemas/Role"}}
                  delegate: {type: string, description: The token's own principal if it acts for another one}
                  currency: {type: string, description: The ISO 4217 code of all costs. It is USD if absent}
        default: {$ref: "#/components/responses/Error"}
  /v1/specs:
    get:
      operationId: listSpecs
      summary: List the published Specs that the caller's tenant may use
      parameters:
        - {name: tenant, in: query, schema: {type: string}, description: "For operators; * lists all platform Specs"}
        - {$ref: "#/components/parameters/PageAfter"}
        - {$ref: "#/components/parameters/PageLimit"}
      responses:
        "200":
          description: The Specs sorted by name
          content:
            application/json:
              schema:
                type: object
                additionalProperties: false
                required: [specs]
                properties:
                  next: {type: string}
                  specs:
                    type: array
                    items:
                      type: object
                      additionalProperties: false
                      required: [name, version, servers]
                      properties:
                        name: {type: string}
                        version: {type: string, pattern: "^[0-9a-f]{64}$"}
                        tenant: {type: string, description: "The owner, or * for the platform"}
                        source: {enum: [file, store]}
                        servers:
                          type: array
                          items:
                            type: object
                            additionalProperties: false
                            required: [name, url, person]
                            properties: {name: {type: string}, url: {type: string}, person: {type: boolean, description: The server requires user authorization}}
        default: {$ref: "#/components/responses/Error"}
  /v1/specs/{spec}/tools:
    parameters: [{$ref: "#/components/parameters/Spec"}]
    get:
      operationId: listTools
      summary: List the tools available to the caller, and why others are excluded
      responses:
        "200": {description: The tools, content: {application/json: {schema: {$ref: "#/components/schemas/Tools"}}}}
        default: {$ref: "#/components/responses/Error"}
  /v1/specs/{spec}/servers/{server}/probe:
    parameters:
      - {$ref: "#/components/parameters/Spec"}
      - {$ref: "#/components/parameters/Server"}
    post:
      operationId: probe
      summary: Connect to a server with the caller's credentials and list its tools
      description: The list is never a cached one, and replaces the cached one. The limit of the refresh operation applies.
      responses:
        "200":
          description: The probe result. A failed connection also returns 200, with ok set to false
          content: {application/json: {schema: {$ref: "#/components/schemas/Probe"}}}
        default: {$ref: "#/components/responses/Error"}
  /v1/specs/{spec}/servers/{server}/authorize:
    parameters: [{$ref: "#/components/parameters/Spec"}, {$ref: "#/components/parameters/Server"}]
    post:
      operationId: authorize
      summary: Start the caller's OAuth authorization of a server
      description: |
        Open page in a browser. The authorization server redirects to /console/ under http.public_url. Pass the query
        string of that redirect, together with proof, to the authorized operation.
      requestBody: {required: true, content: {application/json: {schema: {type: object, additionalProperties: false}}}}
      responses:
        "200":
          description: The URL to open. If the server is already authorized, page is empty and waiting Runs resume
          content:
            application/json:
              schema:
                type: object
                additionalProperties: false
                required: [page, proof]
                properties: {page: {type: string}, proof: {type: string}}
        default: {$ref: "#/components/responses/Error"}
  /v1/specs/{spec}/servers/{server}/authorized:
    parameters: [{$ref: "#/components/parameters/Spec"}, {$ref: "#/components/parameters/Server"}]
    post:
      operationId: authorized
      summary: Complete an OAuth authorization and resume the caller's waiting Runs
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [proof, query]
              properties:
                proof: {type: string}
                query: {type: string, description: 'The query string of the redirect, without the "?"'}
      responses:
        "200":
          description: The server is authorized, and the listed Runs resume
          content:
            application/json:
              schema:
                type: object
                additionalProperties: false
                required: [resumed]
                properties: {resumed: {type: array, items: {type: string}}}
        default: {$ref: "#/components/responses/Error"}
  /v1/runs:
    get:
      operationId: listRuns
      summary: List the Runs that the caller may see, newest first
      description: Unknown and repeated parameters are ignored and reported in warnings.
      parameters:
        - {$ref: "#/components/parameters/FilterStatus"}
        - {$ref: "#/components/parameters/FilterTenant"}
        - {$ref: "#/components/parameters/FilterPrincipal"}
        - {$ref: "#/components/parameters/FilterSpec"}
        - {$ref: "#/components/parameters/FilterKind"}
        - {$ref: "#/components/parameters/FilterSince"}
        - {$ref: "#/components/parameters/FilterUntil"}
        - {$ref: "#/components/parameters/FilterMetadata"}
        - {$ref: "#/components/parameters/FilterConversation"}
        - {$ref: "#/components/parameters/FilterText"}
        - {$ref: "#/components/parameters/FilterBefore"}
        - {$ref: "#/components/parameters/FilterLimit"}
      responses:
        "200":
          description: One page
          content:
            application/json:
              schema:
                type: object
                additionalProperties: false
                required: [runs]
                properties:
                  runs: {type: array, items: {$ref: "#/components/schemas/RunInfo"}}
                  warnings: {type: array, items: {type: string}}
        default: {$ref: "#/components/responses/Error"}
    post:
      operationId: startRun
      summary: Start a Run of a published Spec
      parameters: [{$ref: "#/components/parameters/IdempotencyKey"}]
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [spec, input]
              properties:
                spec: {type: string}
                input: {type: string, minLength: 1}
                attachments: {$ref: "#/components/schemas/Attachments"}
                metadata: {$ref: "#/components/schemas/Metadata"}
                wait: {$ref: "#/components/schemas/WaitForRun"}
                stream: {$ref: "#/components/schemas/StreamRun"}
      responses:
        "200": {$ref: "#/components/responses/Awaited"}
        "202": {$ref: "#/components/responses/Started"}
        default: {$ref: "#/components/responses/Error"}
  /v1/runs/{run}:
    parameters: [{$ref: "#/components/parameters/Run"}]
    get:
      operationId: readRun
      summary: Get a Run's status, waits, result and token usage
      responses:
        "200": {$ref: "#/components/responses/Run"}
        default: {$ref: "#/components/responses/Error"}
    delete:
      operationId: deleteRun
      summary: Delete a finished Run
      description: For admins, and for the owner unless the tenant sets delete_runs to admin. An unfinished Run gives 409.
      responses:
        "200": {description: Deleted, content: {application/json: {schema: {type: object}}}}
        default: {$ref: "#/components/responses/Error"}
  /v1/runs/{run}/records:
    parameters: [{$ref: "#/components/parameters/Run"}]
    get:
      operationId: readRecords
      summary: List a Run's records, or stream them if the request accepts text/event-stream
      description: |
        Each event's id is the record's sequence number and its name is the record's type. The stream closes when the
        Run finishes or the caller loses access. After a disconnect, reconnect with Last-Event-ID to receive the remaining records.
      parameters:
        - {name: after, in: query, schema: {type: integer, minimum: 0}, description: Only records after this sequence number}
        - {name: Last-Event-ID, in: header, schema: {type: string, pattern: "^[0-9]+$"}, description: Overrides the after parameter}
      responses:
        "200":
          description: The records
          content:
            application/json:
              schema:
                type: object
                additionalProperties: false
                required: [records]
                properties: {records: {type: array, items: {$ref: "#/components/schemas/Record"}}}
            text/event-stream: {schema: {type: string}}
        default: {$ref: "#/components/responses/Error"}
  /v1/runs/{run}/events:
    parameters: [{$ref: "#/components/parameters/Run"}]
    get:
      operationId: readEvents
      summary: Stream a Run's records, text and tool progress
      description: |
        Records are sent as in readRecords. The other events have no id, and their data has type, run_id and turn.
        text_delta appends its text to the current model response. text_reset discards that response's text.
        tool_progress has call_id, name, progress, total and message. The stream closes after run_finished. If it
        closes earlier, reconnect with Last-Event-ID.
      parameters:
        - {name: after, in: query, schema: {type: integer, minimum: 0}, description: Only events after this record}
        - {name: Last-Event-ID, in: header, schema: {type: string, pattern: "^[0-9]+$"}, description: Overrides the after parameter}
      responses:
        "200": {description: The events, content: {text/event-stream: {schema: {type: string}}}}
        default: {$ref: "#/components/responses/Error"}
  /v1/runs/{run}/parts/{digest}:
    parameters: [{$ref: "#/components/parameters/Run"}, {name: digest, in: path, required: true, schema: {type: string}}]
    get:
      operationId: readPart
      summary: Get an image or file from a Run's input, responses or tool results
      responses:
        "200":
          description: The data. Anything but these image types is sent as a download
          content: {image/png: {}, image/jpeg: {}, image/gif: {}, image/webp: {}, application/octet-stream: {}}
        default: {$ref: "#/components/responses/Error"}
  /v1/runs/{run}/follow-up:
    parameters: [{$ref: "#/components/parameters/Run"}]
    post:
      operationId: followUp
      summary: Continue a finished Run's conversation in a new Run
      parameters: [{$ref: "#/components/parameters/IdempotencyKey"}]
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [input]
              properties:
                input: {type: string, minLength: 1}
                attachments: {$ref: "#/components/schemas/Attachments"}
                metadata: {$ref: "#/components/schemas/Metadata"}
                wait: {$ref: "#/components/schemas/WaitForRun"}
                stream: {$ref: "#/components/schemas/StreamRun"}
      responses:
        "200": {$ref: "#/components/responses/Awaited"}
        "202": {$ref: "#/components/responses/Started"}
        default: {$ref: "#/components/responses/Error"}
  /v1/runs/{run}/retry:
    parameters: [{$ref: "#/components/parameters/Run"}]
    post:
      operationId: retry
      summary: Retry a failed, aborted or abandoned Run (its owner or an operator)
      description: |
        Starts a linked Run in the same scope that continues from the last good turn and repeats no tool call. It uses
        the published version of the Spec. If the Spec is not published, only an operator may retry, with the original
        version. A Run has at most one retry, so repeating the request returns the same Run. This also continues a Run
        that failed with the error kind RecoveryFailed, after three takeovers without progress.
      requestBody:
        required: false
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                wait: {$ref: "#/components/schemas/WaitForRun"}
                stream: {$ref: "#/components/schemas/StreamRun"}
      responses:
        "200": {$ref: "#/components/responses/Awaited"}
        "202": {$ref: "#/components/responses/Started"}
        default: {$ref: "#/components/responses/Error"}
  /v1/runs/{run}/approve:
    parameters: [{$ref: "#/components/parameters/Run"}]
    post:
      operationId: approve
      summary: Approve a held call (approvers only)
      requestBody:
        required: false
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                call_id: {$ref: "#/components/schemas/CallID"}
                seen: {$ref: "#/components/schemas/Seen"}
                arguments: {description: "A JSON object that replaces all of the call's arguments. They pass the gate again, and the model receives the edit"}
      responses:
        "200": {$ref: "#/components/responses/Run"}
        "400":
          description: The edited arguments are invalid or denied by a rule, or the call is a gateway client's. The call still waits
          content: {application/json: {schema: {$ref: "#/components/schemas/Error"}}}
        default: {$ref: "#/components/responses/Error"}
  /v1/runs/{run}/deny:
    parameters: [{$ref: "#/components/parameters/Run"}]
    post:
      operationId: deny
      summary: Deny a held call
      requestBody:
        required: false
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                call_id: {$ref: "#/components/schemas/CallID"}
                seen: {$ref: "#/components/schemas/Seen"}
                why: {type: string, description: The reason shown to the model}
      responses:
        "200": {$ref: "#/components/responses/Run"}
        default: {$ref: "#/components/responses/Error"}
  /v1/runs/{run}/answer:
    parameters: [{$ref: "#/components/parameters/Run"}]
    post:
      operationId: answer
      summary: Answer or decline a server's request for input
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                call_id: {$ref: "#/components/schemas/CallID"}
                seen: {$ref: "#/components/schemas/Seen"}
                answer: {type: object, description: 'For each request''s key, {"action": "accept", "content": {…}}'}
                decline: {type: boolean}
      responses:
        "200": {$ref: "#/components/responses/Run"}
        default: {$ref: "#/components/responses/Error"}
  /v1/runs/{run}/cancel:
    parameters: [{$ref: "#/components/parameters/Run"}]
    post:
      operationId: cancel
      summary: Cancel a Run
      requestBody: {required: false, content: {application/json: {schema: {type: object, additionalProperties: false}}}}
      responses:
        "200": {$ref: "#/components/responses/Run"}
        default: {$ref: "#/components/responses/Error"}
  /v1/stats:
    get:
      operationId: readStats
      summary: Total the Runs that the caller may see, by start time
      description: The default period is the last 24 hours. It may have at most 1,000 steps. Deleted Runs are not counted.
      parameters:
        - {name: step, in: query, schema: {type: string, default: 1h}, description: The length of a bucket; at least 1s}
        - {$ref: "#/components/parameters/FilterStatus"}
        - {$ref: "#/components/parameters/FilterTenant"}
        - {$ref: "#/components/parameters/FilterPrincipal"}
        - {$ref: "#/components/parameters/FilterSpec"}
        - {$ref: "#/components/parameters/FilterKind"}
        - {$ref: "#/components/parameters/FilterSince"}
        - {$ref: "#/components/parameters/FilterUntil"}
        - {$ref: "#/components/parameters/FilterMetadata"}
        - {$ref: "#/components/parameters/FilterConversation"}
        - {$ref: "#/components/parameters/FilterText"}
      responses:
        "200":
          description: One bucket for each step, oldest first
          content:
            application/json:
              schema:
                type: object
                additionalProperties: false
                required: [buckets]
                properties:
                  buckets:
                    type: array
                    items:
                      type: object
                      additionalProperties: false
                      required: [start, runs, failed, tokens, cost, p50_ms, p95_ms]
                      properties:
                        start: {type: string, format: date-time}
                        runs: {type: integer}
                        failed: {type: integer, description: Failed Runs and gateway calls whose outcome is not ok}
                        tokens: {type: integer}
                        cost: {type: number}
                        p50_ms: {type: integer, description: The median duration of the finished Runs including waits}
                        p95_ms: {type: integer}
        default: {$ref: "#/components/responses/Error"}
  /v1/conversations:
    get:
      operationId: listConversations
      summary: List the conversations that the caller may see, most recently continued first
      description: Filters apply to a conversation's latest Run. For the next page, set before to the last last_run_id.
      parameters:
        - {$ref: "#/components/parameters/FilterStatus"}
        - {$ref: "#/components/parameters/FilterTenant"}
        - {$ref: "#/components/parameters/FilterPrincipal"}
        - {$ref: "#/components/parameters/FilterSpec"}
        - {$ref: "#/components/parameters/FilterKind"}
        - {$ref: "#/components/parameters/FilterSince"}
        - {$ref: "#/components/parameters/FilterUntil"}
        - {$ref: "#/components/parameters/FilterMetadata"}
        - {$ref: "#/components/parameters/FilterConversation"}
        - {$ref: "#/components/parameters/FilterText"}
        - {$ref: "#/components/parameters/FilterBefore"}
        - {$ref: "#/components/parameters/FilterLimit"}
      responses:
        "200":
          description: One page
          content:
            application/json:
              schema:
                type: object
                additionalProperties: false
                required: [conversations]
                properties: {conversations: {type: array, items: {$ref: "#/components/schemas/Conversation"}}}
        default: {$ref: "#/components/responses/Error"}
  /v1/conversations/{conversation}:
    parameters: [{name: conversation, in: path, required: true, schema: {type: string}, description: The ID of any of its Runs}]
    get:
      operationId: readConversation
      summary: Get a conversation with its latest Runs, oldest first
      parameters:
        - {$ref: "#/components/parameters/FilterBefore"}
        - {name: limit, in: query, schema: {type: integer, minimum: 0, default: 100}, description: At most 100}
      responses:
        "200":
          description: The conversation
          content:
            application/json:
              schema:
                allOf: [{$ref: "#/components/schemas/Conversation"}]
                required: [runs]
                properties: {runs: {type: array, items: {$ref: "#/components/schemas/Run"}}}
        default: {$ref: "#/components/responses/Error"}
  /v1/connections:
    get:
      operationId: listConnections
      summary: List the connections that the caller may see
      parameters:
        - {name: tenant, in: query, schema: {type: string}, description: For operators}
        - {name: principal, in: query, schema: {type: string}, description: For operators and approvers}
      responses:
        "200":
          description: The connections
          content:
            application/json:
              schema:
                type: object
                additionalProperties: false
                required: [connections]
                properties: {connections: {type: array, items: {$ref: "#/components/schemas/Connection"}}}
        default: {$ref: "#/components/responses/Error"}
  /v1/connections/{connection}/reconnect:
    parameters: [{$ref: "#/components/parameters/Connection"}]
    post:
      operationId: reconnect
      summary: Close a connection; its next use reconnects
      requestBody: {required: true, content: {application/json: {schema: {type: object, additionalProperties: false}}}}
      responses:
        "200": {$ref: "#/components/responses/Closed"}
        default: {$ref: "#/components/responses/Error"}
  /v1/connections/{connection}/refresh:
    parameters: [{$ref: "#/components/parameters/Connection"}]
    post:
      operationId: refresh
      summary: Fetch a connection's tool list again (its owner or an operator)
      description: A tenant's refreshes and probes share a limit of 30 at a time and one per second. Beyond it they get 429.
      requestBody: {required: true, content: {application/json: {schema: {type: object, additionalProperties: false}}}}
      responses:
        "200":
          description: How many tools the server lists now
          content:
            application/json:
              schema: {type: object, additionalProperties: false, required: [tools], properties: {tools: {type: integer}}}
        default: {$ref: "#/components/responses/Error"}
  /v1/connections/{connection}/disconnect:
    parameters: [{$ref: "#/components/parameters/Connection"}]
    post:
      operationId: disconnect
      summary: Close a connection, then delete and revoke its OAuth grant
      requestBody: {required: true, content: {application/json: {schema: {type: object, additionalProperties: false}}}}
      responses:
        "200": {$ref: "#/components/responses/Closed"}
        default: {$ref: "#/components/responses/Error"}
  /v1/usage:
    get:
      operationId: readUsage
      summary: Report model usage and cost (admins and approvers for their tenant, operators for all)
      parameters:
        - {name: tenant, in: query, schema: {type: string}, description: For operators}
        - {name: spec, in: query, schema: {type: string}}
        - {name: model, in: query, schema: {type: string}}
        - {name: since, in: query, schema: {type: string}, description: A date or an RFC 3339 time. By default the report covers 31 days}
        - {name: until, in: query, schema: {type: string}, description: The exclusive end. Every UTC day that overlaps the range counts in full}
        - {name: group_by, in: query, schema: {type: string, default: "tenant,spec,model,day"}, description: Dimensions separated by commas}
      responses:
        "200":
          description: One row per group, and their sum
          content:
            application/json:
              schema:
                type: object
                additionalProperties: false
                required: [usage, total]
                properties:
                  usage: {type: array, items: {$ref: "#/components/schemas/UsageTotal"}}
                  total: {$ref: "#/components/schemas/UsageTotal"}
        default: {$ref: "#/components/responses/Error"}
  /v1/grants:
    get:
      operationId: listGrants
      summary: List the stored OAuth grants that the caller may see, including those without an open connection
      parameters:
        - {name: tenant, in: query, schema: {type: string}, description: For operators}
        - {name: principal, in: query, schema: {type: string}, description: For operators and approvers}
      responses:
        "200":
          description: The grants
          content:
            application/json:
              schema:
                type: object
                additionalProperties: false
                required: [grants]
                properties: {grants: {type: array, items: {$ref: "#/components/schemas/StoredGrant"}}}
        default: {$ref: "#/components/responses/Error"}
  /v1/grants/{grant}/disconnect:
    parameters: [{name: grant, in: path, required: true, schema: {type: string}}]
    post:
      operationId: disconnectGrant
      summary: Delete a stored OAuth grant and close its connections (its owner or an operator)
      parameters:
        - {name: tenant, in: query, schema: {type: string}, description: For operators}
        - {name: principal, in: query, schema: {type: string}, description: For operators}
      requestBody: {required: true, content: {application/json: {schema: {type: object, additionalProperties: false}}}}
      responses:
        "200": {$ref: "#/components/responses/Closed"}
        default: {$ref: "#/components/responses/Error"}
  /v1/tenants:
    get:
      operationId: listTenants
      summary: List the tenants that have a policy
      parameters: [{$ref: "#/components/parameters/PageAfter"}, {$ref: "#/components/parameters/PageLimit"}]
      responses:
        "200":
          description: One page
          content:
            application/json:
              schema: {type: object, required: [tenants], properties: {tenants: {type: array, items: {$ref: "#/components/schemas/Tenant"}}, next: {type: string}}}
        default: {$ref: "#/components/responses/Error"}
  /v1/tenants/{tenant}:
    parameters: [{$ref: "#/components/parameters/TenantName"}]
    get:
      operationId: readTenant
      summary: Get a tenant's policy
      responses:
        "200": {$ref: "#/components/responses/Tenant"}
        default: {$ref: "#/components/responses/Error"}
    put:
      operationId: putTenant
      summary: Create a tenant or replace its policy. Without the operator role, only narrow it
      parameters: [{$ref: "#/components/parameters/IfMatch"}]
      requestBody:
        required: true
        description: The content of tenants.NAME in the configuration file
        content: {application/json: {schema: {type: object}}, application/yaml: {schema: {type: object}}}
      responses:
        "200": {$ref: "#/components/responses/Tenant"}
        "201": {$ref: "#/components/responses/Tenant"}
        default: {$ref: "#/components/responses/Error"}
    delete:
      operationId: deleteTenant
      summary: Delete a tenant's policy, Specs, secrets and tokens, and deny it
      parameters: [{$ref: "#/components/parameters/IfMatch"}]
      responses:
        "200": {description: Deleted, content: {application/json: {schema: {type: object}}}}
        default: {$ref: "#/components/responses/Error"}
  /v1/tenants/{tenant}/secrets:
    parameters: [{$ref: "#/components/parameters/TenantName"}]
    get:
      operationId: listSecrets
      summary: List the stored secrets, without values
      parameters: [{$ref: "#/components/parameters/PageAfter"}, {$ref: "#/components/parameters/PageLimit"}]
      responses:
        "200":
          description: One page
          content:
            application/json:
              schema: {type: object, required: [secrets], properties: {secrets: {type: array, items: {$ref: "#/components/schemas/Secret"}}, next: {type: string}}}
        default: {$ref: "#/components/responses/Error"}
  /v1/tenants/{tenant}/secrets/{name}:
    parameters: [{$ref: "#/components/parameters/TenantName"}, {$ref: "#/components/parameters/ResourceName"}]
    get:
      operationId: readSecret
      summary: Describe a stored secret
      parameters: [{$ref: "#/components/parameters/SecretPrincipal"}]
      responses:
        "200": {$ref: "#/components/responses/Secret"}
        default: {$ref: "#/components/responses/Error"}
    put:
      operationId: putSecret
      summary: Store a literal secret
      parameters: [{$ref: "#/components/parameters/SecretPrincipal"}, {$ref: "#/components/parameters/IfMatch"}]
      requestBody:
        required: true
        content: {application/json: {schema: {type: object, additionalProperties: false, required: [value], properties: {value: {type: string}}}}}
      responses:
        "200": {$ref: "#/components/responses/Secret"}
        "201": {$ref: "#/components/responses/Secret"}
        default: {$ref: "#/components/responses/Error"}
    delete:
      operationId: deleteSecret
      summary: Delete a stored secret
      parameters: [{$ref: "#/components/parameters/SecretPrincipal"}, {$ref: "#/components/parameters/IfMatch"}]
      responses:
        "200": {description: Deleted, content: {application/json: {schema: {type: object}}}}
        default: {$ref: "#/components/responses/Error"}
  /v1/tenants/{tenant}/tokens:
    parameters: [{$ref: "#/components/parameters/TenantName"}]
    get:
      operationId: listTokens
      summary: List the stored API tokens
      parameters: [{$ref: "#/components/parameters/PageAfter"}, {$ref: "#/components/parameters/PageLimit"}]
      responses:
        "200":
          description: One page
          content:
            application/json:
              schema: {type: object, required: [tokens], properties: {tokens: {type: array, items: {$ref: "#/components/schemas/Token"}}, next: {type: string}}}
        default: {$ref: "#/components/responses/Error"}
    post:
      operationId: createToken
      summary: Create an API token with at most the caller's roles
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: "#/components/schemas/NewToken"}}}
      responses:
        "201": {$ref: "#/components/responses/Token"}
        default: {$ref: "#/components/responses/Error"}
  /v1/tenants/{tenant}/tokens/{name}:
    parameters: [{$ref: "#/components/parameters/TenantName"}, {$ref: "#/components/parameters/ResourceName"}]
    get:
      operationId: readToken
      summary: Describe an API token
      responses:
        "200": {$ref: "#/components/responses/Token"}
        default: {$ref: "#/components/responses/Error"}
    delete:
      operationId: revokeToken
      summary: Revoke an API token. If-Match is optional
      parameters: [{$ref: "#/components/parameters/IfMatch"}]
      responses:
        "200": {description: Deleted, content: {application/json: {schema: {type: object}}}}
        default: {$ref: "#/components/responses/Error"}
  /v1/tenants/{tenant}/export:
    parameters: [{$ref: "#/components/parameters/TenantName"}, {$ref: "#/components/parameters/DataPrincipal"}]
    get:
      operationId: exportData
      summary: Export the data of a tenant or principal. Needs the admin role
      responses:
        "200":
          description: One object with type and data per line. The last line has the type end
          content: {application/x-ndjson: {schema: {type: string}}}
        default: {$ref: "#/components/responses/Error"}
  /v1/tenants/{tenant}/erase:
    parameters: [{$ref: "#/components/parameters/TenantName"}, {$ref: "#/components/parameters/DataPrincipal"}]
    post:
      operationId: eraseData
      summary: Erase a tenant or principal. Needs the admin role
      description: Erasing a whole tenant also needs the operator role, and denies the tenant permanently.
      responses:
        "200": {description: Erased, content: {application/json: {schema: {$ref: "#/components/schemas/ErasureStatus"}}}}
        "202":
          description: The erasure continues in the background, and /v1/erasures lists it until it has finished
          content: {application/json: {schema: {$ref: "#/components/schemas/ErasureStatus"}}}
        default: {$ref: "#/components/responses/Error"}
  /v1/erasures:
    get:
      operationId: listErasures
      summary: List the unfinished erasures
      responses:
        "200":
          description: The erasures, oldest first
          content:
            application/json:
              schema:
                type: object
                required: [erasures]
                properties:
                  erasures:
                    type: array
                    items:
                      type: object
                      required: [scope, started_at]
                      properties: {scope: {$ref: "#/components/schemas/Scope"}, started_at: {type: string, format: date-time}}
        default: {$ref: "#/components/responses/Error"}
  /v1/specs/{spec}:
    parameters: [{$ref: "#/components/parameters/Spec"}]
    get:
      operationId: readSpec
      summary: Get a Spec's definition
      parameters: [{$ref: "#/components/parameters/SpecOwner"}]
      responses:
        "200": {$ref: "#/components/responses/SpecVersion"}
        default: {$ref: "#/components/responses/Error"}
    put:
      operationId: putSpec
      summary: Publish a Version of a Spec
      parameters: [{$ref: "#/components/parameters/SpecOwner"}, {$ref: "#/components/parameters/IfMatch"}]
      requestBody:
        required: true
        description: The Spec
        content: {application/json: {schema: {type: object}}, application/yaml: {schema: {type: object}}}
      responses:
        "200": {$ref: "#/components/responses/SpecVersion"}
        "201": {$ref: "#/components/responses/SpecVersion"}
        default: {$ref: "#/components/responses/Error"}
    delete:
      operationId: deleteSpec
      summary: Unpublish a Spec and keep its history
      parameters: [{$ref: "#/components/parameters/SpecOwner"}, {$ref: "#/components/parameters/IfMatch"}]
      responses:
        "200": {description: Deleted, content: {application/json: {schema: {type: object}}}}
        default: {$ref: "#/components/responses/Error"}
  /v1/specs/{spec}/versions:
    parameters: [{$ref: "#/components/parameters/Spec"}]
    get:
      operationId: listSpecVersions
      summary: List a Spec's history, newest first
      parameters: [{$ref: "#/components/parameters/SpecOwner"}, {$ref: "#/components/parameters/PageAfter"}, {$ref: "#/components/parameters/PageLimit"}]
      responses:
        "200":
          description: One page
          content:
            application/json:
              schema: {type: object, required: [versions], properties: {versions: {type: array, items: {$ref: "#/components/schemas/SpecVersion"}}, next: {type: string}}}
        default: {$ref: "#/components/responses/Error"}
  /v1/specs/{spec}/rollback:
    parameters: [{$ref: "#/components/parameters/Spec"}]
    post:
      operationId: rollbackSpec
      summary: Publish an earlier Version again
      parameters: [{$ref: "#/components/parameters/SpecOwner"}, {$ref: "#/components/parameters/IfMatch"}]
      requestBody:
        required: true
        content: {application/json: {schema: {type: object, additionalProperties: false, required: [version], properties: {version: {type: string}}}}}
      responses:
        "200": {$ref: "#/components/responses/SpecVersion"}
        "201": {$ref: "#/components/responses/SpecVersion"}
        default: {$ref: "#/components/responses/Error"}
  /v1/audit:
    get:
      operationId: listAudit
      summary: List audit records, newest first
      parameters: [{name: tenant, in: query, schema: {type: string}}, {$ref: "#/components/parameters/PageAfter"}, {$ref: "#/components/parameters/PageLimit"}]
      responses:
        "200":
          description: One page
          content:
            application/json:
              schema: {type: object, required: [records], properties: {records: {type: array, items: {$ref: "#/components/schemas/AuditRecord"}}, next: {type: string}}}
        default: {$ref: "#/components/responses/Error"}
components:
  securitySchemes:
    bearer: {type: http, scheme: bearer}
  parameters:
    TenantName: {name: tenant, in: path, required: true, schema: {type: string}}
    ResourceName: {name: name, in: path, required: true, schema: {type: string}}
    SpecOwner: {name: tenant, in: query, schema: {type: string}, description: "The Spec's owner. The default is * (the platform) for an operator, and otherwise the caller's tenant"}
    DataPrincipal: {name: principal, in: query, schema: {type: string, minLength: 1}, description: Omit it to select the whole tenant}
    SecretPrincipal: {name: principal, in: query, schema: {type: string, default: "*"}}
    IfMatch: {name: If-Match, in: header, schema: {type: string}, description: "The current ETag, or *. Required if the resource exists"}
    PageAfter: {name: after, in: query, schema: {type: string}, description: The value of next in the previous page}
    PageLimit: {name: limit, in: query, schema: {type: integer, minimum: 1, maximum: 1000}}
    Run: {name: run, in: path, required: true, schema: {type: string}}
    Spec: {name: spec, in: path, required: true, schema: {type: string}, description: A published Spec's name}
    Server: {name: server, in: path, required: true, schema: {type: string}, description: "The server's name in the Spec, or AGENT/NAME for a sub-agent's server"}
    Connection: {name: connection, in: path, required: true, schema: {type: string}}
    FilterStatus: {name: status, in: query, schema: {$ref: "#/components/schemas/Status"}, description: The current status}
    FilterTenant: {name: tenant, in: query, schema: {type: string}, description: For operators}
    FilterPrincipal: {name: principal, in: query, schema: {type: string}, description: For operators and approvers}
    FilterSpec: {name: spec, in: query, schema: {type: string}, description: The Spec's name}
    FilterKind: {name: kind, in: query, schema: {enum: [agent, gateway, child]}, description: "Agent Runs, gateway calls or the Runs of sub-agents"}
    FilterSince: {name: since, in: query, schema: {type: string}, description: "The earliest start: an RFC 3339 time, a UTC date, or an age such as 24h or 7d"}
    FilterUntil: {name: until, in: query, schema: {type: string}, description: "The start is before this time, written like since"}
    FilterMetadata: {name: metadata, in: query, schema: {type: object, propertyNames: {pattern: "^metadata[.]"}, additionalProperties: {type: string}}, description: One parameter metadata.KEY=VALUE per required label}
    FilterConversation: {name: conversation, in: query, schema: {type: string}, description: A conversation's ID}
    FilterText: {name: q, in: query, schema: {type: string}, description: "Text in the ID or the first 1,024 bytes of the input, ignoring case"}
    FilterBefore: {name: before, in: query, schema: {type: string}, description: Only Runs that are older than this one}
    FilterLimit: {name: limit, in: query, schema: {type: integer, minimum: 0, default: 100}, description: At most 1000}
    IdempotencyKey:
      name: Idempotency-Key
      in: header
      schema: {type: string}
      description: Requests with the same key start only one Run
  responses:
    Tenant: {description: The tenant, headers: {ETag: {schema: {type: string}}}, content: {application/json: {schema: {$ref: "#/components/schemas/Tenant"}}}}
    Secret: {description: The secret without its value, headers: {ETag: {schema: {type: string}}}, content: {application/json: {schema: {$ref: "#/components/schemas/Secret"}}}}
    Token: {description: The token, headers: {ETag: {schema: {type: string}}}, content: {application/json: {schema: {$ref: "#/components/schemas/Token"}}}}
    SpecVersion: {description: The Spec, headers: {ETag: {schema: {type: string}}}, content: {application/json: {schema: {$ref: "#/components/schemas/SpecVersion"}}}}
    Error: {description: The error, content: {application/json: {schema: {$ref: "#/components/schemas/Error"}}}}
    Run: {description: The Run's current state, content: {application/json: {schema: {$ref: "#/components/schemas/Run"}}}}
    Awaited:
      description: With wait, the finished or suspended Run. With stream, its events; see readEvents
      headers: {Location: {schema: {type: string}}}
      content:
        application/json: {schema: {$ref: "#/components/schemas/Run"}}
        text/event-stream: {schema: {type: string}}
    Started:
      description: The Run is recorded, and a serving process will execute it
      headers: {Location: {schema: {type: string}}}
      content: {application/json: {schema: {$ref: "#/components/schemas/Run"}}}
    Closed:
      description: How many connections were closed
      content:
        application/json:
          schema: {type: object, additionalProperties: false, required: [closed], properties: {closed: {type: integer}}}
    Readiness:
      description: The result of each check. An empty why means that it passed
      content:
        application/json:
          schema:
            type: object
            additionalProperties: false
            required: [ready, checks]
            properties:
              ready: {type: boolean}
              checks:
                type: array
                items:
                  type: object
                  additionalProperties: false
                  required: [what, why]
                  properties: {what: {enum: [runtime, store, model]}, why: {type: string}}
  schemas:
    Role: {enum: [operator, approver, admin, delegate]}
    Tenant:
      type: object
      additionalProperties: false
      required: [name, policy, source]
      properties:
        name: {type: string}
        policy: {type: object}
        source: {enum: [file, store], description: What a file defines is read-only}
        etag: {type: string}
        updated_at: {type: string, format: date-time}
    Secret:
      type: object
      additionalProperties: false
      required: [name, principal, source]
      properties:
        name: {type: string}
        principal: {type: string}
        source: {enum: [file, store], description: What a file defines is read-only}
        etag: {type: string}
        updated_at: {type: string, format: date-time}
    Token:
      type: object
      additionalProperties: false
      required: [name, principal, roles, source]
      properties:
        name: {type: string}
        principal: {type: string}
        roles: {type: array, items: {$ref: "#/components/schemas/Role"}}
        expires_at: {type: string, format: date-time}
        token: {type: string, description: Returned only on creation}
        source: {enum: [file, store], description: What a file defines is read-only}
        etag: {type: string}
        updated_at: {type: string, format: date-time}
    NewToken:
      type: object
      additionalProperties: false
      required: [principal]
      properties:
        name: {type: string}
        principal: {type: string}
        roles: {type: array, items: {$ref: "#/components/schemas/Role"}}
        expires_at: {type: string, format: date-time}
        expires_in: {type: string, description: A duration such as 30d}
    SpecVersion:
      type: object
      additionalProperties: false
      required: [name, tenant, version, definition, source]
      properties:
        name: {type: string}
        tenant: {type: string}
        version: {type: string}
        definition: {type: object}
        source: {enum: [file, store], description: What a file defines is read-only}
        etag: {type: string}
        updated_at: {type: string, format: date-time}
    AuditRecord:
      type: object
      additionalProperties: false
      required: [id, at, actor, action, tenant, target, detail]
      properties:
        id: {type: integer}
        at: {type: string, format: date-time}
        actor: {$ref: "#/components/schemas/Scope"}
        action: {type: string}
        tenant: {type: string}
        target: {type: string}
        detail: {type: string}
    CallID: {type: string, description: The call's ID. Optional if only one call is waiting}
    Seen: {type: integer, minimum: 0, description: The last seq that the user has read. The decision does not apply to later waits}
    WaitForRun: {type: boolean, description: "Respond when the Run is finished or suspended, or with 202 after ten minutes or at shutdown"}
    StreamRun: {type: boolean, description: Respond with the Run's events. Cannot be combined with wait}
    Metadata:
      type: object
      description: Labels by which Runs can be filtered. Lengths are in bytes
      maxProperties: 16
      propertyNames: {minLength: 1, maxLength: 64}
      additionalProperties: {type: string, maxLength: 512}
    RunInfo:
      allOf: [{$ref: "#/components/schemas/Summary"}]
      type: object
      description: A Run in a listing. A custom store without search returns only the summary
      properties:
        kind: {enum: [agent, gateway, child]}
        input_preview: {type: string, description: "The start of the input, or the tool of a gateway call"}
        client: {type: string, description: The client of a gateway call}
        conversation: {type: string}
        metadata: {$ref: "#/components/schemas/Metadata"}
        duration_ms: {type: integer, description: 0 until the Run finishes}
        tokens: {type: integer}
        cost: {type: number}
        outcome: {enum: [ok, error, refused, unknown], description: The outcome of a gateway call}
        error_kind: {type: string}
    Conversation:
      type: object
      description: A Run with its follow-ups and retries. spec, status and changed_at are those of the latest Run
      required: [id, scope, input_preview, started_at, last_run_id, spec, status, changed_at, run_count, tokens, cost]
      properties:
        id: {type: string, description: The ID of the first Run}
        scope: {$ref: "#/components/schemas/Scope"}
        input_preview: {type: string}
        started_at: {type: string, format: date-time}
        last_run_id: {type: string}
        spec: {type: string}
        status: {$ref: "#/components/schemas/Status"}
        changed_at: {type: string, format: date-time}
        run_count: {type: integer}
        tokens: {type: integer}
        cost: {type: number}
    Attachments:
      type: array
      maxItems: 100
      description: Images and files that follow the input, at most 20 MiB in total after decoding
      items:
        type: object
        additionalProperties: false
        required: [data]
        properties:
          media_type: {type: string, maxLength: 255, description: Detected from the data if omitted}
          data: {type: string, contentEncoding: base64}
          name: {type: string, maxLength: 255}
    Part:
      type: object
      description: One element of a message. Binary data is identified by digest; see readPart
      required: [type]
      properties:
        type: {enum: [text, image, file, state, tool_call]}
        text: {type: string}
        name: {type: string}
        media_type: {type: string}
        digest: {type: string}
    Usage:
      type: object
      description: Token counts. A count that the endpoint did not report is absent
      properties:
        input: {type: integer, description: Excludes cache_read and cache_write}
        output: {type: integer, description: Includes reasoning}
        cache_read: {type: integer}
        cache_write: {type: integer}
        cache_write_1h: {type: integer, description: The part of cache_write that is stored for an hour}
        reasoning: {type: integer}
    Dependency: {enum: [model, mcp_server, secrets, token_store, lease, task, memory, agent]}
    Retry:
      type: object
      description: The current wait for an unavailable dependency
      required: [dependency, because, attempt, retry_at]
      properties:
        dependency: {$ref: "#/components/schemas/Dependency"}
        name: {type: string, description: The model endpoint or server alias}
        because: {type: string, description: The error of the last attempt}
        attempt: {type: integer, description: The number of waits since the Run last made progress}
        retry_at: {type: string, format: date-time}
        owner: {type: string, description: The process that keeps the Run in memory during a short wait}
        unsent: {type: array, items: {type: string}, description: IDs of started calls that have not been sent}
    Failure:
      type: object
      additionalProperties: false
      required: [kind, message]
      properties: {kind: {type: string}, message: {type: string}}
    Error:
      type: object
      additionalProperties: false
      required: [error]
      properties: {error: {$ref: "#/components/schemas/Failure"}}
    ErasureStatus:
      type: object
      required: [scope, status]
      properties: {scope: {$ref: "#/components/schemas/Scope"}, status: {type: string, enum: [erased, erasing]}}
    Scope:
      type: object
      additionalProperties: false
      required: [tenant, principal]
      properties: {tenant: {type: string}, principal: {type: string}}
    Status: {enum: [running, suspended, cancelling, completed, failed, aborted, abandoned]}
    Summary:
      type: object
      required: [run_id, scope, spec, version, status, started_at, changed_at]
      properties:
        run_id: {type: string}
        scope: {$ref: "#/components/schemas/Scope"}
        spec: {type: string}
        version: {type: string}
        status: {$ref: "#/components/schemas/Status"}
        reason: {enum: [approval, authorization, input]}
        expires_at: {type: string, format: date-time}
        owner: {type: string, description: The process that executes the Run}
        waits_for: {$ref: "#/components/schemas/Dependency", description: The unavailable dependency of a running Run}
        retry_at: {type: string, format: date-time, description: The time of the next attempt}
        started_at: {type: string, format: date-time}
        changed_at: {type: string, format: date-time}
    Run:
      allOf: [{$ref: "#/components/schemas/Summary"}]
      type: object
      required: [seq, input, waits, text, error, usage]
      properties:
        seq: {type: integer}
        input: {type: string}
        attachments: {type: array, items: {$ref: "#/components/schemas/Part"}}
        metadata: {$ref: "#/components/schemas/Metadata"}
        follows: {type: string, description: The Run that this one follows up}
        retries: {type: string, description: The Run that this one retries}
        retry: {$ref: "#/components/schemas/Retry"}
        output: {description: The validated result if the Spec has an output_schema}
        usage: {$ref: "#/components/schemas/Usage", description: The total of this Run's model calls and summaries}
        waits: {type: array, items: {$ref: "#/components/schemas/Wait"}}
        text: {type: string}
        child_usage: {$ref: "#/components/schemas/Usage", description: The total of the finished sub-agents and their descendants}
        refusal: {type: string, description: Why the model declined the request in its last response}
        empty: {type: boolean, description: "The Run completed without text, although the model was asked twice"}
        warnings: {type: array, items: {type: string}, description: "Problems that did not prevent a response, such as a truncated prompt"}
        error: {anyOf: [{type: "null"}, {$ref: "#/components/schemas/Failure"}]}
      unevaluatedProperties: false
    Wait:
      type: object
      required: [reason, call_id, expires_at]
      properties:
        reason: {enum: [approval, authorization, input]}
        call_id: {type: string}
        name: {type: string}
        server: {type: string}
        tool: {type: string}
        class: {enum: [read-only, write, destructive]}
        arguments: {}
        because: {type: string, description: "What requires the decision, with the rule's reason"}
        rule: {type: string, description: "The rule that requires approval: its name, or a built-in check such as @selectors"}
        labels: {type: array, items: {$ref: "#/components/schemas/Label"}, description: The labels that the rule saw}
        input_schema: {description: "The tool's input schema, unless it exceeds 32 KiB"}
        input: {type: object}
        expires_at: {type: string, format: date-time}
        origin:
          type: object
          description: Present if a sub-agent waits. call_id is then this Run's call of that agent
          required: [run_id, call_id, seq, agent]
          properties:
            run_id: {type: string}
            call_id: {type: string}
            seq: {type: integer}
            agent: {type: string, description: The names of the sub-agents from the top down and separated by slashes}
    Label:
      type: object
      description: A label of a conversation, and the first call that brought it
      additionalProperties: false
      required: [name, run_id, call_id, tool]
      properties: {name: {type: string}, run_id: {type: string}, call_id: {type: string}, tool: {type: string}}
    UsageTotal:
      type: object
      additionalProperties: false
      required: [requests, estimated_requests, input_tokens, output_tokens, cache_read_tokens, cache_write_tokens, reasoning_tokens, tokens, cost]
      properties:
        tenant: {type: string}
        spec: {type: string}
        endpoint: {type: string, description: Present when grouped by model}
        model: {type: string}
        day: {type: string, format: date}
        requests: {type: integer}
        estimated_requests: {type: integer, description: Requests whose token counts were estimated}
        input_tokens: {type: integer, description: Uncached input}
        output_tokens: {type: integer, description: Includes reasoning_tokens}
        cache_read_tokens: {type: integer}
        cache_write_tokens: {type: integer}
        reasoning_tokens: {type: integer}
        tokens: {type: integer, description: "The sum of input, cached and output tokens"}
        cost: {type: number}
    Record:
      type: object
      description: A journal record. Its other fields depend on its type; see the Go package journal
      required: [run_id, seq, at, type]
      properties:
        run_id: {type: string}
        seq: {type: integer, minimum: 1}
        at: {type: string, format: date-time}
        type:
          enum: [run_started, turn_started, model_call_finished, tool_call_started, tool_call_finished, suspended, resumed, cancel_requested, run_continued, run_finished, context_compacted, output_rejected, retry_scheduled, task_started, model_call_discarded, takeover_started, child_finished, child_changed]
        parts: {type: array, items: {$ref: "#/components/schemas/Part"}, description: The ordered content of a response or tool result}
        endpoint: {type: string, description: The model endpoint that responded; absent for the default one}
        model: {type: string, description: The model that responded}
        usage: {$ref: "#/components/schemas/Usage"}
        verdict: {enum: [allow, ask, deny], description: "The gate's decision, in tool_call_started, or in tool_call_finished if it stopped the call"}
        rule: {type: string, description: "The rule that gave the verdict: its name, or a built-in check such as @selectors"}
        labels:
          type: array
          description: In tool_call_started, the names of the labels that the result brings. In run_started and suspended, the conversation's labels
          items: {anyOf: [{type: string}, {$ref: "#/components/schemas/Label"}]}
        arguments: {description: "In suspended, as requested. In resumed, the approver's edit, if any. In tool_call_started, as sent"}
        omitted_tools:
          type: array
          description: Tools that the endpoint could not be offered
          items: {type: object, properties: {name: {type: string}, reason: {type: string}}}
    Tools:
      type: object
      additionalProperties: false
      required: [servers, tools]
      properties:
        servers: {type: array, items: {type: object}}
        tools:
          type: array
          items:
            type: object
            additionalProperties: false
            required: [name, server, tool, class, deferred, callable, excluded_by]
            properties:
              name: {type: string}
              server: {type: string}
              tool: {type: string}
              class: {type: string}
              deferred: {type: boolean}
              callable: {type: boolean}
              excluded_by: {enum: ["", tenant, spec, pins, unreachable, withheld]}
              why: {type: string, description: How a tool that the pins exclude differs from them}
              description: {type: string, description: Absent for a tool that is not callable}
              input_schema: {description: The JSON Schema of a callable tool's arguments}
        pin_changes:
          type: array
          description: For operators, how the Spec's pinned servers differ from the pins. Absent if nothing differs
          items:
            type: object
            additionalProperties: false
            required: [server, tool, kind, diff]
            properties:
              server: {type: string, description: The server's name in the Spec}
              tool: {type: string, description: The server's name for the tool; empty for instructions}
              kind: {enum: [new, changed, removed, instructions]}
              diff: {type: string, description: "Lines of the pins file, each prefixed with - (pinned), + (listed now) or a space"}
    Probe:
      type: object
      additionalProperties: false
      required: [ok, server, url, protocol_version, tool_count, tools, grant, error]
      properties:
        ok: {type: boolean}
        server: {type: string}
        url: {type: string}
        protocol_version: {type: string}
        tool_count: {type: integer}
        tools: {type: array, items: {type: object}}
        grant: {anyOf: [{type: "null"}, {$ref: "#/components/schemas/Grant"}]}
        error: {anyOf: [{type: "null"}, {$ref: "#/components/schemas/Failure"}]}
    StoredGrant:
      type: object
      additionalProperties: false
      required: [id, scope, url, unreadable, issuer, scopes, valid_until]
      properties:
        id: {type: string}
        scope: {$ref: "#/components/schemas/Scope"}
        url: {type: string}
        unreadable: {type: boolean, description: The grant cannot be decrypted and the user must authorize again}
        issuer: {type: string}
        scopes: {type: array, items: {type: string}}
        valid_until: {type: [string, "null"]}
    Grant:
      type: object
      additionalProperties: false
      required: [state, why, issuer, scopes, valid_until]
      properties:
        state: {enum: [none, acquiring, valid, refreshing, backing-off, needs-authorization]}
        why: {type: string}
        issuer: {type: string}
        scopes: {type: array, items: {type: string}}
        valid_until: {type: [string, "null"]}
    Connection:
      type: object
      additionalProperties: false
      required: [id, scope, server, url, transport, state, revision, tools, catalogue_age_ms, catalogue_ttl_ms, breaker, last_error, calls_in_flight, calls_waiting, restarts, grant]
      properties:
        id: {type: string}
        scope: {$ref: "#/components/schemas/Scope"}
        server: {type: string}
        url: {type: string}
        transport: {enum: [http, sse, stdio]}
        state: {enum: [idle, connecting, ready, backing-off, closed]}
        revision: {type: string}
        tools: {type: integer}
        catalogue_age_ms: {type: integer}
        catalogue_ttl_ms: {type: integer}
        breaker: {enum: [closed, half-open, open]}
        last_error: {type: string}
        calls_in_flight: {type: integer}
        calls_waiting: {type: integer}
        restarts: {type: integer}
        node: {type: string, description: The cluster node that holds the connection; absent without a cluster}
        grant: {anyOf: [{type: "null"}, {$ref: "#/components/schemas/Grant"}]}
