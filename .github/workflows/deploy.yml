# Deploys one environment: test, synthesise once, show the plan, apply that assembly, check it, and roll back on failure.
#
# No secret is stored. Each job that needs AWS assumes a role with a token that GitHub signs for this workflow run
# (OIDC). Both roles are outputs of the Security stack:
#
# - PLAN_ROLE_ARN, a repository variable, can only read templates. Pull requests assume this role. Their jobs run the
#   branch's code, so anyone who can push a branch has this role's permissions.
# - DEPLOY_ROLE_ARN, a variable of a GitHub environment, can change the account. GitHub issues an environment's token
#   only to jobs that pass its protection rules. Allow only the default branch ("Deployment branches"), and set the
#   required reviewers.
#
# AWS_REGION is also a repository variable. Actions are pinned by commit hash; the tag beside each hash is for readers
# and for dependency update tools. All actions run on Node 24.
name: deploy

on:
  pull_request:
    paths: ["engine/**", "infra/**", "main.py", "requirements/*.txt", ".github/workflows/deploy.yml"]
  workflow_dispatch:
    inputs:
      environment:
        description: Where to deploy
        type: choice
        required: true
        options: [dev, staging, prod, small]

permissions:
  contents: read

# Deployments of one environment run one after another, and a running deployment is never cancelled.
concurrency:
  group: deploy-${{ inputs.environment || 'dev' }}-${{ github.event_name == 'pull_request' && github.ref || 'apply' }}
  cancel-in-progress: false

env:
  TARGET: ${{ inputs.environment || 'dev' }}
  BUILD: ${{ github.sha }}

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          persist-credentials: false
      - uses: actions/setup-python@a309ff8b426b58ec0e2a45f0f869d46889d02405 # v6.2.0
        with:
          python-version-file: .python-version
      - run: make check
      - run: sudo env "PATH=$PATH" make test
      - run: sudo env "PATH=$PATH" make test-rest

  synth:
    needs: test
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    outputs:
      sha256: ${{ steps.seal.outputs.sha256 }}
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          persist-credentials: false
      - uses: actions/setup-python@a309ff8b426b58ec0e2a45f0f869d46889d02405 # v6.2.0
        with:
          python-version-file: .python-version
      - run: make venv
      - run: .venv/bin/python -m infra.app "$TARGET" "$BUILD" assembly
      - id: seal
        # Sorted, without times or owners: the same assembly has the same hash.
        run: |
          tar --sort=name --mtime=@0 --owner=0 --group=0 --numeric-owner -cf assembly.tar assembly
          echo "sha256=$(sha256sum assembly.tar | cut -d' ' -f1)" >> "$GITHUB_OUTPUT"
      - uses: actions/upload-artifact@b7c566a772e6b6bfb58ed0dc250532a479d7789f # v6.0.0
        with:
          name: assembly-${{ env.TARGET }}
          path: assembly.tar
          if-no-files-found: error
          retention-days: 90

  compare:
    needs: synth
    # A fork's pull request gets no token, so it cannot read the deployed templates.
    if: github.event_name == 'pull_request' && github.event.pull_request.head.repo.full_name == github.repository
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    # This job uses no GitHub environment, because that token could assume the deployment role.
    permissions:
      contents: read
      id-token: write
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          persist-credentials: false
      - uses: actions/setup-python@a309ff8b426b58ec0e2a45f0f869d46889d02405 # v6.2.0
        with:
          python-version-file: .python-version
      - run: make venv
      - uses: actions/download-artifact@37930b1c2abaa49bbe596cd826c3c89aef350131 # v7.0.0
        with:
          name: assembly-${{ env.TARGET }}
      - name: Unpack exactly what was synthesised
        env:
          SHA256: ${{ needs.synth.outputs.sha256 }}
        run: |
          echo "$SHA256  assembly.tar" | sha256sum --check --strict
          tar -xf assembly.tar
      - uses: aws-actions/configure-aws-credentials@8df5847569e6427dd6c4fb1cf565c83acfa8afa7 # v6.0.0
        with:
          role-to-assume: ${{ vars.PLAN_ROLE_ARN }}
          aws-region: ${{ vars.AWS_REGION }}
          role-duration-seconds: 900
      - run: |
          set -o pipefail
          .venv/bin/python main.py deploy plan "$TARGET" --read-only --assembly assembly | tee plan.txt
      - uses: actions/upload-artifact@b7c566a772e6b6bfb58ed0dc250532a479d7789f # v6.0.0
        with:
          name: comparison-${{ env.TARGET }}
          path: plan.txt
          if-no-files-found: error
          retention-days: 7

  comment:
    needs: compare
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    # This job has write permission, so it runs no code from the branch. It only posts the plan.
    permissions:
      pull-requests: write
    steps:
      - uses: actions/download-artifact@37930b1c2abaa49bbe596cd826c3c89aef350131 # v7.0.0
        with:
          name: comparison-${{ env.TARGET }}
      - name: Post the plan on the pull request
        env:
          GH_TOKEN: ${{ github.token }}
          NUMBER: ${{ github.event.pull_request.number }}
        run: |
          { echo "### Plan for $TARGET, build $BUILD"; echo '```'; head -c 60000 plan.txt; echo; echo '```'; } > comment.md
          gh pr comment "$NUMBER" --repo "$GITHUB_REPOSITORY" --body-file comment.md

  plan:
    needs: synth
    # This job creates the change sets that are applied later, which requires the deployment role.
    if: github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    environment: ${{ inputs.environment }}
    permissions:
      contents: read
      id-token: write
    outputs:
      digest: ${{ steps.plan.outputs.digest }}
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          persist-credentials: false
      - uses: actions/setup-python@a309ff8b426b58ec0e2a45f0f869d46889d02405 # v6.2.0
        with:
          python-version-file: .python-version
      - run: make venv
      - uses: actions/download-artifact@37930b1c2abaa49bbe596cd826c3c89aef350131 # v7.0.0
        with:
          name: assembly-${{ env.TARGET }}
      - name: Unpack exactly what was synthesised
        env:
          SHA256: ${{ needs.synth.outputs.sha256 }}
        run: |
          echo "$SHA256  assembly.tar" | sha256sum --check --strict
          tar -xf assembly.tar
      - uses: aws-actions/configure-aws-credentials@8df5847569e6427dd6c4fb1cf565c83acfa8afa7 # v6.0.0
        with:
          role-to-assume: ${{ vars.DEPLOY_ROLE_ARN }}
          aws-region: ${{ vars.AWS_REGION }}
      - id: plan
        run: |
          set -o pipefail
          .venv/bin/python main.py deploy plan "$TARGET" --assembly assembly --json plan.json | tee plan.txt
          echo "digest=$(.venv/bin/python -c 'import json; print(json.load(open("plan.json"))["run"]["plan"])')" >> "$GITHUB_OUTPUT"
          { echo "### Plan for $TARGET, build $BUILD"; echo '```'; head -c 60000 plan.txt; echo; echo '```'; } >> "$GITHUB_STEP_SUMMARY"

  deploy:
    needs: [synth, plan]
    if: github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    timeout-minutes: 115
    # The environment's reviewers approve the plan before this job starts.
    environment: ${{ inputs.environment }}
    permissions:
      contents: read
      id-token: write
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          persist-credentials: false
      - uses: actions/setup-python@a309ff8b426b58ec0e2a45f0f869d46889d02405 # v6.2.0
        with:
          python-version-file: .python-version
      - run: make venv
      - uses: actions/download-artifact@37930b1c2abaa49bbe596cd826c3c89aef350131 # v7.0.0
        with:
          name: assembly-${{ env.TARGET }}
      - name: Unpack exactly what was synthesised
        env:
          SHA256: ${{ needs.synth.outputs.sha256 }}
        run: |
          echo "$SHA256  assembly.tar" | sha256sum --check --strict
          tar -xf assembly.tar
      - uses: aws-actions/configure-aws-credentials@8df5847569e6427dd6c4fb1cf565c83acfa8afa7 # v6.0.0
        with:
          role-to-assume: ${{ vars.DEPLOY_ROLE_ARN }}
          aws-region: ${{ vars.AWS_REGION }}
          role-duration-seconds: 7200
      - name: Apply the approved plan
        id: apply
        env:
          DIGEST: ${{ needs.plan.outputs.digest }}
        run: .venv/bin/python main.py deploy apply "$TARGET" --assembly assembly --approve "$DIGEST" --confirm "$TARGET" --json run.json
      - name: Check
        id: health
        run: .venv/bin/python main.py deploy health "$TARGET" --json health.json
      - name: Roll back to the last good assembly
        if: failure() && (steps.apply.outcome == 'failure' || steps.health.outcome == 'failure')
        run: .venv/bin/python main.py deploy rollback "$TARGET" --confirm "$TARGET" --json rollback.json
      - name: Save the deployment's results
        if: always()
        uses: actions/upload-artifact@b7c566a772e6b6bfb58ed0dc250532a479d7789f # v6.0.0
        with:
          name: run-${{ env.TARGET }}-${{ github.run_attempt }}
          path: |
            run.json
            health.json
            rollback.json
          if-no-files-found: ignore
          retention-days: 90
