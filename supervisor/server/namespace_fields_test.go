package server_test

import (
	"reflect"
	"strings"
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/programs/builtin"
	"supd/supervisor/spec"
	"supd/supervisor/test/waittest"
)

// refusedField is a definition that a limited account may apply only after its namespace gets the rules in allow.
type refusedField struct{ fields, definition, rule, allow string }

const hostMount = "mount \"h\" {\nhost_path = \"/srv/a\"\nmount_path = \"/h\"\n}"

func step(fields string) string { return "init \"first\" {\ncommand = [\"true\"]\n" + fields + "\n}" }

// database is a set of one PostgreSQL server with more blocks.
func database(blocks string) string {
	return "statefulset \"app\" {\n" + blocks + "\nvolume \"data\" { mount_path = \"/var/lib/postgresql/data\" }\n" +
		"process \"main\" {\nimage = \"postgres\"\nenv = { POSTGRES_HOST_AUTH_METHOD = \"trust\" }\n}\n}\n"
}

func byProgram(fields string) string {
	return "program \"db\" {\n" + fields + "\n}\n" + app("", `image = "db"`)
}

// manifest is a Kubernetes StatefulSet with one more line for its pod and one for its container.
func manifest(pod, container string) string {
	return `apiVersion: apps/v1
kind: StatefulSet
metadata: {name: app, namespace: shop}
spec:
  serviceName: app
  selector: {matchLabels: {app: app}}
  template:
    metadata: {labels: {app: app}}
    spec:
      ` + pod + `
      containers:
      - name: main
        image: app
        command: [app]
        ` + container + "\n"
}

func refusedFields() []refusedField {
	const (
		root, games, disk = `users = ["root"]`, `users = ["games"]`, `groups = ["disk"]`
		srv, peer         = `host_paths = ["/srv"]`, `probe_hosts = ["peer.invalid"]`
		nice, resource    = `capabilities = ["SYS_NICE"]`, `capabilities = ["SYS_RESOURCE"]`
		request           = " {\nhost = \"peer.invalid\"\nport = 80\n}\n"
		file              = `file "/key" { from_file = "/srv/key" }`
		bucket            = `repositories = ["s3://backups/shop"]`
	)
	env := func(path string) string { return `env = [{ name = "KEY", from_file = "` + path + `" }]` }
	rows := []refusedField{
		{"StatefulSetSpec.Volumes VolumeSpec.Owner", app(`volume "data" { owner = "games" }`, ""), "users", games},
		{"", app(`volume "data" { owner = "`+shopUser+`:disk" }`, ""), "groups", disk},
		{"", app("", `user = "0"`), "users", root},
		{"", app("", `user = "1500"`), "users", `users = ["1000-1999"]`},
		{"", app("", `user = "`+spec.NamespaceUser("blog")+`"`), "users", "privileged = true"},
		{"", app("", env("/etc/supd/secrets/blog/db/key")), "hostPaths", `host_paths = ["/etc/supd/secrets/blog"]`},
		{"", app("", env("/etc/supd/secrets/shop/key")), "hostPaths", `host_paths = ["/"]`},
		{"Process.Files File.FromFile", app("", file), "hostPaths", srv},
		{"StatefulSetSpec.Network Network.Mode", app(`network { mode = "Node" }`, ""), "hostNetwork", "host_network = true"},
		{"", app(`network { mode = "Member" }`, ""), "hostNetwork", "host_network = true"},
		{"StatefulSetSpec.Isolation", app(`isolation = "Host"`, ""), "privileged", "privileged = true"},
		{"StatefulSetSpec.Artifacts Artifact.URL", downloaded("1"), "artifactSources", shopFiles},
		{"File.FromDir", app("", `file "/keys" { from_dir = "/srv" }`), "hostPaths", srv},
		{"EnvVar.FromEnvFile", app("", `env = [{ from_env_file = "/srv/env" }]`), "hostPaths", srv},
		{"EnvVar.FromDir", app("", `env = [{ from_dir = "/etc/supd/secrets/shop" }]`), "hostPaths", `host_paths = ["/etc"]`},
		{"Process.MountUsers", app("", `mount_users = ["games"]`), "users", games},
		{"ProgramSpec.MountUsers", byProgram(`mount_users = ["games"]`), "users", games},
		{"ProgramSpec.Capabilities", byProgram(nice), "capabilities", nice},
		{"InitStep.Limits", app(step(`limits { nice = -1 }`), ""), "capabilities", nice},
		{"Process.Backups Backup.Limits", app("", "backup \"b\" {\ncommand = [\"dump\"]\nevery = \"1h\"\nlimits { nice = -1 }\n}"), "capabilities", nice},
		{"Privileges.RootCapabilities", app("", "user = \"root\"\nroot_capabilities = [\"SYS_NICE\"]"), "capabilities", root + "\n" + nice},
		{"ProgramSpec.Files", byProgram(file), "hostPaths", srv},
		{"Process.Limits Limits.Nice", app("", `limits { nice = -1 }`), "capabilities", nice},
		{"Limits.IOWeight", app("", `limits { io_weight = 101 }`), "capabilities", nice},
		{"Limits.OOMScore", app("", `limits { oom_score = -1 }`), "capabilities", resource},
		{"Limits.Rlimits", app("", `limits { rlimits = { rtprio = 99 } }`), "capabilities", nice},
		{"Probe.TCP TCPDial.Host", app("", "readiness {\ntcp"+request+"}"), "probeHosts", peer},
		{"Process.Hooks Hook.HTTP", app("", "hook \"pre_stop\" {\nhttp"+request+"}"), "probeHosts", peer},

		{"StatefulSetSpec.Archive ArchiveSpec.To", database("archive {\nto = \"s3://backups/shop/db\"\nsecret = \"s3\"\n}"), "repositories", bucket},
		{"", database(`archive { to = "/srv/backups" }`), "hostPaths", srv},
		{"ArchiveSpec.Limits", database("archive {\nto = \"s3://backups/shop\"\nsecret = \"s3\"\nlimits { nice = -1 }\n}"), "capabilities", bucket + "\n" + nice},
		{"StatefulSetSpec.Restore RestoreSpec.From", database("restore {\nfrom = \"s3://backups/shop\"\nsecret = \"s3\"\nset = \"db\"\n}"), "repositories", bucket},
		{"", database("restore {\nfrom = \"/srv/backups\"\nset = \"db\"\n}"), "hostPaths", srv},

		{"", manifest("hostNetwork: true", ""), "hostNetwork", "host_network = true"},
		{"", manifest("securityContext: {runAsUser: 0}", ""), "users", root},
		{"", manifest("securityContext: {fsGroup: 6}", ""), "groups", `groups = ["6"]`},
		{"", manifest("securityContext: {supplementalGroups: [6]}", ""), "groups", `groups = ["6"]`},
		{"", manifest("initContainers: [{name: first, image: app, command: [app], securityContext: {runAsUser: 0}}]", ""), "users", root},
		{"", manifest("volumes: [{name: h, hostPath: {path: /srv}}]", "volumeMounts: [{name: h, mountPath: /h}]"), "hostPaths", srv},
		{"", manifest("", "securityContext: {runAsGroup: 0}"), "groups", `groups = ["root"]`},
		{"", manifest("", "securityContext: {allowPrivilegeEscalation: true}"), "users", root},
		{"", manifest("", "securityContext: {capabilities: {drop: [ALL], add: [SYS_NICE]}}"), "capabilities", nice},
		{"", manifest("", "livenessProbe: {tcpSocket: {host: peer.invalid, port: 80}}"), "probeHosts", peer},
		{"", manifest("", "lifecycle: {postStart: {httpGet: {host: peer.invalid, port: 80}}}"), "probeHosts", peer},
	}
	for _, r := range []refusedField{
		{"Exec.User ProgramSpec.User", `user = "root"`, "users", root},
		{"Exec.Group ProgramSpec.Group", "user = \"" + shopUser + "\"\ngroup = \"disk\"", "groups", disk},
		{"Exec.SupplementaryGroups ProgramSpec.SupplementaryGroups", "user = \"" + shopUser + "\"\nsupplementary_groups = [\"disk\"]", "groups", disk},
		{"Exec.Env EnvVar.FromFile ProgramSpec.Env", env("/srv/key"), "hostPaths", srv},
		{"Privileges.Capabilities", `capabilities = ["cap_dac_read_search"]`, "capabilities", `capabilities = ["DAC_READ_SEARCH"]`},
		{"Mount.HostPath Mount.HostPathType", hostMount, "hostPaths", srv},
		{"Privileges.NoNewPrivs", `no_new_privileges = false`, "users", root},
	} {
		rows = append(rows,
			refusedField{r.fields + " StatefulSetSpec.Processes Process.Exec Process.Privileges", app("", r.definition), r.rule, r.allow},
			refusedField{"StatefulSetSpec.Init InitStep.Exec InitStep.Privileges", app(step(r.definition), ""), r.rule, r.allow},
			refusedField{"Exec.Image ProgramSpec.Init", byProgram(step(r.definition)), r.rule, r.allow})
		if strings.Contains(r.fields, "ProgramSpec") {
			rows = append(rows, refusedField{"", byProgram(r.definition), r.rule, r.allow})
		}
	}
	for field, block := range map[string]string{"Startup": "startup", "Readiness": "readiness", "Liveness": "liveness", "Role": "role", "MayStop": "may_stop"} {
		probe := block + " {\nhttp" + request + "}"
		rows = append(rows,
			refusedField{"Probe.HTTP HTTPGet.Host Process." + field, app("", probe), "probeHosts", peer},
			refusedField{"ProgramSpec." + field, byProgram(probe), "probeHosts", peer})
	}
	return rows
}

// otherFields lists the fields that no rule refuses, grouped by the reason why they are harmless.
var otherFields = map[string]string{
	"replication commands run as their process, and choose among the set's own members": `StatefulSetSpec.Failover FailoverSpec.After
		FailoverSpec.Automatic FailoverSpec.Synchronous FailoverSpec.PasswordSecret Process.Replication Replication.Rejoin Replication.Follow
		Replication.Detach Replication.Promote Replication.Status Replication.Volatile Replication.Port Replication.Timeout Replication.RejoinTimeout`,
	"they replace the Program's fields before the rules are checked": `ProgramSpec.Replication ProgramReplication.Replication
		ProgramReplication.Command ProgramReplication.Args ProgramReplication.Scripts ProgramReplication.Env ProgramReplication.Ports
		ProgramReplication.Startup ProgramReplication.Readiness ProgramReplication.Stop`,
	"only clients that trust the namespace's own CA accept the names": `StatefulSetSpec.TLS TLSSpec.Names TLSSpec.Required`,
	"they become scripts and a hook of the main process":              `ProgramSpec.TLS ProgramTLS.Scripts ProgramTLS.OnCertificate`,
	"they become backups, scripts and an init step of the main process": `ProgramSpec.Archive ProgramArchive.Base ProgramArchive.Check
		ProgramArchive.Test ProgramArchive.Restore ProgramArchive.Continuous ProgramArchive.Scripts`,
	"they only choose times and paths within an allowed repository": `ArchiveSpec.Every ArchiveSpec.At ArchiveSpec.Keep ArchiveSpec.TestEvery
		RestoreSpec.Set RestoreSpec.Time RestoreSpec.Lineage`,
	"a backup runs as its process, on a member of its own set": `Backup.Name Backup.Command Backup.Every Backup.At Backup.Role
		Backup.Timeout`,
	"they only decide when the set's own members start and stop": `StatefulSetSpec.Ordinals Ordinals.Start StatefulSetSpec.PodManagementPolicy
		StatefulSetSpec.UpdateStrategy UpdateStrategy.Type UpdateStrategy.RollingUpdate RollingUpdateOptions.Partition
		RollingUpdateOptions.MaxUnavailable RollingUpdateOptions.RoleLast StatefulSetSpec.MinReady StatefulSetSpec.ProgressDeadline
		StatefulSetSpec.AutoRollback StatefulSetSpec.RevisionHistoryLimit StatefulSetSpec.OnNodeLoss InitStep.Once InitStep.Timeout
		InitStep.Retries Process.Stop ProgramSpec.Stop Stop.Signal Stop.Timeout Process.Restart Restart.Backoff Restart.NeverOn Backoff.First
		Backoff.Max Hook.Signal Hook.Timeout Hook.Retries Probe.Notify Probe.Expect Probe.InitialDelay Probe.Period Probe.Timeout
		Probe.SuccessThreshold Probe.FailureThreshold Probe.StopTimeout EnvVar.Optional File.Optional File.NeedsRestart Process.SignalMainOnly`,
	"the rules check the privileges and variables that it fills in": `StatefulSetSpec.SystemdDefaults`,
	"they name a secret of the set's own namespace": `EnvVar.FromSecret File.FromSecret EnvVar.InArgs ArchiveSpec.Secret RestoreSpec.Secret
		StatefulSetSpec.ImagePullSecrets Login.PasswordSecret`,
	"only the member's own server reads them, as its own user": `StatefulSetSpec.Settings StatefulSetSpec.Access StatefulSetSpec.Logins
		StatefulSetSpec.Databases Login.Name Database.Name Database.Owner Database.Extensions`,
	"rules refuse Pull, and the server sets the digest: TestRulesRefusePulledImages": `StatefulSetSpec.ImageMode Exec.ImageDigest`,
	"it limits only the addresses and ports that the set's own members have":         `Network.Allow`,
	"they are checked names within the namespace":                                    `StatefulSetSpec.ServiceName VolumeSpec.Name ScratchDir.Name InitStep.Name Process.Name Port.Name`,
	"it selects a disk that the administrator has offered for volumes":               `VolumeSpec.StorageClass`,
	"the quota counts them: TestQuotas":                                              `StatefulSetSpec.Replicas VolumeSpec.Size Limits.CPU Limits.Memory`,
	"they choose among the namespace's nodes: TestANamespaceHasItsNodes": `StatefulSetSpec.Placement Placement.NodeSelector Placement.Spread
		Placement.MaxPerNode Placement.NodeAffinity Placement.OnePer NodeTerm.Match LabelRule.Key LabelRule.Operator LabelRule.Values`,
	"they take effect after the change to the member's user": `Exec.Command Exec.Args Exec.WorkingDir Exec.Umask EnvVar.Name EnvVar.Value
		ProgramSpec.Command ProgramSpec.Args ProgramSpec.WorkingDir ProgramSpec.Umask Probe.Exec Hook.Command EnvVar.Prefix
		ProgramSpec.OverrideCommand ProgramSpec.Scripts Script.Name Script.Content`,
	"they concern the member's own files, out of which no link is followed": `StatefulSetSpec.VolumeRetention VolumeRetention.WhenScaled
		VolumeRetention.WhenDeleted VolumeSpec.Mode StatefulSetSpec.Scratch ProgramSpec.Scratch Exec.Mounts Mount.Volume Mount.SubPath Mount.SubPathExpr
		Mount.ReadOnly File.Mode File.Content Process.Output ProgramSpec.Output Network.Resolve`,
	"the mount is private, and the node checks its point: TestRulesRestrictMountPoints": `VolumeSpec.MountPath ScratchDir.MountPath
		Mount.MountPath File.Path ProgramSpec.Directories`,
	"they bound the member itself": `Privileges.ReadOnly Privileges.PrivateTmp Limits.Pids Limits.Nofile Limits.Core Privileges.NonRoot VolumeSpec.Single
		ProgramSpec.PrivateTmp Privileges.Seccomp`,
	"they only describe what Artifact.URL downloads":                                   `Artifact.Name Artifact.SHA256 Artifact.Format`,
	"validation refuses them outside a service: TestTeamsAreLimitedToTheNodePortRange": `Port.NodePort Port.TargetPort`,
	"the member binds its ports with its own rights":                                   `Process.Ports ProgramSpec.Ports Port.Port Port.Protocol`,
	"the member could make the same request": `HTTPGet.Path HTTPGet.Port HTTPGet.Scheme HTTPGet.Headers TCPDial.Port Probe.GRPC GRPCCall.Port
		GRPCCall.Service`,
}

func TestFieldsThatReachTheHostNeedARule(t *testing.T) {
	waittest.Extra(t)
	t.Parallel()
	for _, row := range refusedFields() {
		t.Run(row.rule, func(t *testing.T) {
			t.Parallel()
			t.Log(row.definition)
			g := newTeams(t)
			g.addPool()
			want := row.rule + " rule allows"
			switch row.rule {
			case "hostNetwork":
				want = "hostNetwork rule is not set"
			case "privileged":
				want = "requires a privileged namespace"
			}
			g.refused(g.apply(g.team, row.definition), want)
			g.taken(g.apply(g.admin, shop(row.allow)))
			g.taken(g.apply(g.team, row.definition))
		})
	}
}

func TestOrdinaryManifestsNeedNoRule(t *testing.T) {
	t.Parallel()
	for _, text := range []string{
		manifest("securityContext: {runAsNonRoot: true}", "securityContext: {capabilities: {drop: [NET_RAW]}}"),
		manifest("", "env: [{name: KEY, valueFrom: {secretKeyRef: {name: db, key: key}}}]"),
		manifest("", "envFrom: [{secretRef: {name: db}}]"),
		manifest("volumes: [{name: s, secret: {secretName: db}}]", "volumeMounts: [{name: s, mountPath: /s}]"),
	} {
		g := newTeams(t)
		g.taken(g.apply(g.team, text))
		g.runsAs(shopUser)
	}
}

func TestBuiltInProgramsRunAsATeamsOwnUser(t *testing.T) {
	waittest.Extra(t)
	t.Parallel()
	for _, b := range builtin.All() {
		g := newTeams(t)
		node := *g.n.View().Node("node-1")
		node.Root = true
		g.n.Do(&state.RegisterNode{Node: node})
		set := "statefulset \"app\" {\nreplicas = 0\nvolume \"data\" {}\nprocess \"main\" { image = \"" + b.Name() + "\" }\n}\n"
		g.taken(g.apply(g.team, set))
		g.runsAs(shopUser)
		g.taken(g.apply(g.admin, shop("privileged = true")+set))
		g.runsAs(shopUser)
	}
}

func TestHostPathWithoutRulesNeedsAnAdmin(t *testing.T) {
	t.Parallel()
	g := newTeams(t)
	g.refused(g.apply(g.operator, app("", hostMount)), "A cluster admin must either apply the set")
	g.taken(g.apply(g.admin, app("", hostMount)))
	g.taken(g.apply(g.operator, app("replicas = 2", hostMount)))
}

func TestEveryFieldIsRefusedOrHarmless(t *testing.T) {
	t.Parallel()
	listed := ""
	for _, row := range refusedFields() {
		listed += " " + row.fields
	}
	for _, fields := range otherFields {
		listed += " " + fields
	}
	hasRow := map[string]bool{}
	fieldsOf(reflect.TypeFor[spec.StatefulSetSpec](), hasRow)
	fieldsOf(reflect.TypeFor[spec.ProgramSpec](), hasRow)
	for field := range strings.FieldsSeq(listed) {
		if _, exists := hasRow[field]; !exists {
			t.Errorf("%s is listed, but no such field exists", field)
		}
		hasRow[field] = true
	}
	for field, has := range hasRow {
		if !has {
			t.Errorf("%s has no row: check it in package policy and add it to refusedFields, or say in otherFields why it is harmless", field)
		}
	}
}

// fieldsOf adds all fields of a type and of its nested types to the map, as "Type.Field".
func fieldsOf(t reflect.Type, into map[string]bool) {
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Map:
		fieldsOf(t.Elem(), into)
	case reflect.Struct:
		for i := range t.NumField() {
			into[t.Name()+"."+t.Field(i).Name] = false
			fieldsOf(t.Field(i).Type, into)
		}
	}
}
