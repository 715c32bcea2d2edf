# The flags of a node that the value settings may have, by the form of their values. The node checks the ranges.
# `make chart-test` compares this file with the program.
- want: a time with its unit, such as 500ms, 30s, 12h or 7d
  pattern: ^[-+]?(0|([0-9.]+(ns|us|µs|μs|ms|s|m|h|d))+)$
  flags: [replace-after, unused-groups, linger, dedup-window, retention, dead-retention, producer-idle, result-retention,
    backoff-base, backoff-max, lease]
- want: a whole number with an optional unit, such as 64KiB, 8MiB or 1GiB
  pattern: (?i)^\s*\+?[0-9]+\s*([kmgt]i?)?b?\s*$
  flags: [memory-limit, max-content-bytes, max-metadata-bytes, max-frame-bytes, mailbox-bytes, intake-bytes, disk-reserve,
    retention-bytes, backlog-bytes]
- want: a whole number
  pattern: (?i)^[-+]?([0-9_]+|0[xob][0-9a-f_]+)$
  flags: [partitions, replication, max-repo-id-bytes, max-packet-id-bytes, max-metadata-pairs, max-frame-packets,
    mailbox-packets, max-actors, backlog-packets, max-attempts, max-batch]
- {want: "debug, info, warn or error", pattern: "(?i)^(debug|info|warn|error)$", flags: [log-level]}
- {want: "auto, always or never", pattern: "(?i)^(auto|always|never)$", flags: [compression]}
- {want: text or json, pattern: "(?i)^(text|json)$", flags: [log-format]}
- {want: "accept, connect or require", pattern: "^(accept|connect|require)$", flags: [peer-tls]}
- {want: 1.2 or 1.3, pattern: "^1[.][23]$", flags: [tls-min-version]}
- {want: true or false, pattern: "(?i)^(true|false|[tf01])$", flags: [tls-optional, tls-legacy-suites, console, replace]}
- {want: any text, pattern: "", flags: [config, webhook-secrets, cluster-name, zone, tls-client-ca, trusted-proxies, trusted-origins, audit-file, otlp-endpoint, trace-url]}
