name: Run ./workshop test
description: Runs the tests as root, and keeps the JUnit files, screenshots and executed notebooks of a failure.

inputs:
  arguments:
    description: The arguments of ./workshop test. Without any, the README's tests run.
    default: ""
  seed:
    description: The seed of the tests that draw random numbers.
    default: "1"

runs:
  using: composite
  steps:
    - uses: ./.github/actions/tools
    # Ubuntu has no package chromium-headless-shell, but the runner has Chrome.
    - shell: bash
      env:
        ARGUMENTS: ${{ inputs.arguments }}
        SEED: ${{ inputs.seed }}
      run: |
        read -ra arguments <<<"$ARGUMENTS"
        sudo env PATH="$PATH" WORKSHOP_TEST_SEED="$SEED" WORKSHOP_CHROMIUM="$(command -v google-chrome)" ./workshop test "${arguments[@]}" --require-lab
    - if: failure()
      uses: actions/upload-artifact@v7
      with:
        name: ${{ github.job }}-${{ strategy.job-index }}
        path: |
          test-results
          test-screenshots
          runs
