package spec

import "embed"

// Source embeds the files whose comments document the fields of a definition. supctl explain and the manual are
// generated from those comments (see definition.Explain).
//
//go:embed affinity.go archive.go artifact.go backup.go configuration.go failover.go hook.go meta.go namespace.go process.go program.go service.go statefulset.go tls.go webhook.go
var Source embed.FS
