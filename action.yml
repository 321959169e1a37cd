name: lvslab
description: Run LVS and DPVS labs in containers and verify them with packet captures
author: lvslab
branding: { icon: activity, color: green }

inputs:
  labs:
    description: Space-separated lab names (folders in labs/) or paths to lab files. Defaults to all labs in the repository's labs/
    default: ''
  shard:
    description: Shard to test, such as 2/8
    default: ''
  args:
    description: Extra space-separated arguments for `lab test`
    default: ''
  report:
    description: Folder to write the report to
    default: lvslab-report
  artifact:
    description: Artifact name for the report. If empty, the report is not uploaded
    default: ''
  node-version:
    description: Node.js version (20.19 or newer)
    default: '22'

outputs:
  report:
    description: Path to the report folder
    value: ${{ inputs.report }}

runs:
  using: composite
  steps:
    - uses: actions/setup-node@v4
      with:
        node-version: ${{ inputs.node-version }}
    - name: Build lvslab
      shell: bash
      working-directory: ${{ github.action_path }}
      run: npm ci --no-audit --no-fund && npm run build
    - name: Test labs
      shell: bash
      env:
        LABS: ${{ inputs.labs }}
        SHARD: ${{ inputs.shard }}
        ARGS: ${{ inputs.args }}
        REPORT: ${{ inputs.report }}
        ACTION: ${{ github.action_path }}
      run: |
        read -r -a labs <<< "${LABS//$'\n'/ }"
        read -r -a args <<< "${ARGS//$'\n'/ }"
        if [ ${#labs[@]} -eq 0 ]; then labs=(--all); fi
        if [ -n "$SHARD" ]; then args+=(--shard "$SHARD"); fi
        "$ACTION/bin/lab" test "${labs[@]}" --report "$REPORT" "${args[@]}"
    - if: ${{ always() && inputs.artifact != '' }}
      uses: actions/upload-artifact@v4
      with:
        name: ${{ inputs.artifact }}
        path: ${{ inputs.report }}
