# docs/integrations/ci.md explains this action. The address, key, namespace and TLS are variables of the step.
name: Waystation
description: Send the job's diff to a consumer group, follow the worker's output, and fail by its outcome.

inputs:
  group:
    description: The consumer group whose worker checks the change.
    required: true
  audience:
    description: "Send the job's own token with this audience, instead of a key. The job needs the permission id-token: write."
  repo:
    description: The repository's name in Waystation. The default is OWNER/NAME of this repository.
  wait:
    description: How long to wait for the verdict. The default is 30m.
  base:
    description: A branch or a full commit id. The diff starts where the job's commit has left it. The default depends on the event.
  kind:
    description: The packet's kind. The default is check.
  meta:
    description: More metadata, with one KEY=VALUE on each line.
  max-bytes:
    description: The largest diff to send. The default is 8388608.
  worker-fetches:
    description: Set it to true if the worker fetches the commit itself. A diff above max-bytes is then left out, instead of failing the job.
  source:
    description: "URL#REF of the Git repository to build waystation from, if it is not on PATH. The default is this action's own checkout."

outputs:
  outcome:
    description: One of passed, skipped, rejected, superseded, failed, timeout, unreachable and error.
    value: ${{ steps.call.outputs.outcome }}

runs:
  using: composite
  steps:
    - id: call
      shell: bash
      # Expressions stay out of run: a shell would execute a branch's name.
      run: exec bash "$GITHUB_ACTION_PATH/call.sh"
      env:
        WAYSTATION_CI_GROUP: ${{ inputs.group }}
        WAYSTATION_CI_AUDIENCE: ${{ inputs.audience }}
        WAYSTATION_CI_REPO: ${{ inputs.repo }}
        WAYSTATION_CI_WAIT: ${{ inputs.wait }}
        WAYSTATION_CI_BASE: ${{ inputs.base }}
        WAYSTATION_CI_KIND: ${{ inputs.kind }}
        WAYSTATION_CI_META: ${{ inputs.meta }}
        WAYSTATION_CI_MAX_BYTES: ${{ inputs.max-bytes }}
        WAYSTATION_CI_WORKER_FETCHES: ${{ inputs.worker-fetches }}
        WAYSTATION_CI_SOURCE: ${{ inputs.source }}
        EVENT_BEFORE: ${{ github.event.before }}
        EVENT_DELETED: ${{ github.event.deleted }}
        EVENT_DEFAULT_BRANCH: ${{ github.event.repository.default_branch }}
        EVENT_QUEUE_BASE: ${{ github.event.merge_group.base_sha }}
        EVENT_REQUEST: ${{ github.event.pull_request.number }}
        EVENT_HEAD: ${{ github.event.pull_request.head.sha }}
        EVENT_HEAD_BRANCH: ${{ github.event.pull_request.head.ref }}
        EVENT_HEAD_REPOSITORY: ${{ github.event.pull_request.head.repo.full_name }}
        EVENT_TARGET: ${{ github.event.pull_request.base.sha }}
        EVENT_TARGET_BRANCH: ${{ github.event.pull_request.base.ref }}
