# Vector configuration that sends the members' output to Loki. Run Vector on each node, as root or with
# CAP_DAC_READ_SEARCH.
sources:
  supd_files:
    type: file
    include: [/var/lib/supd/logs/*/*/*.log]
    # Checksums cannot identify these files, because they can begin with the same line and old lines are replaced by
    # zero bytes.
    fingerprint: {strategy: device_and_inode}
    # Skip what was written before Vector's first start, because the beginning of a long log reads as zero bytes.
    read_from: end

transforms:
  supd_members:
    type: remap
    inputs: [supd_files]
    source: |
      . |= parse_regex!(.file, r'/(?P<namespace>[^/]+)/(?P<member>[^/]+)/(?P<process>[^/]+)\.log')

sinks:
  supd_loki:
    type: loki
    inputs: [supd_members]
    endpoint: http://logs.example.org:3100
    encoding: {codec: text}
    # Vector 0.57 and later need this for labels without a fixed prefix. The values come from the path, which members
    # cannot choose. Remove the line for earlier versions.
    dangerously_allow_unconfined_template_resolution: true
    labels:
      namespace: "{{ namespace }}"
      member: "{{ member }}"
      process: "{{ process }}"
