# The job of the other workflows: runs a command as root on Debian 12.
name: Make
on:
  workflow_call:
    inputs:
      command:
        type: string
        required: true
jobs:
  make:
    runs-on: ubuntu-24.04
    container:
      image: rust:1-bookworm
      # The tests create namespaces, cgroups, loop devices and overlay mounts. The upper directory
      # of an overlay can't be on the container's own overlay.
      options: --privileged --init --cgroupns host
      volumes: ["/dev:/dev", /tmp, /var/cache]
    env:
      CARGO_INCREMENTAL: "0"
      # The checkout belongs to the runner's user, not to root.
      GIT_CONFIG_PARAMETERS: "'safe.directory=*'"
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      # The commands install Debian's packages themselves. Linters, mdBook and the newest peers come from conda-forge.
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - run: ${{ inputs.command }}
      - if: inputs.command == 'make dist'
        uses: actions/upload-artifact@v4
        with:
          name: release
          path: target/mini/release
          if-no-files-found: error
