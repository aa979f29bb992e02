package definition

import (
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// apiFields returns the fields of the Kubernetes API in order, by type, and the type of each field.
func apiFields(t *testing.T) (fields map[string][]string, types map[string]string) {
	t.Helper()
	b, err := os.ReadFile("testdata/kubernetes/fields.txt")
	if err != nil {
		t.Fatal(err)
	}
	fields, types = map[string][]string{}, map[string]string{}
	for l := range strings.Lines(string(b)) {
		l = strings.TrimSpace(l)
		if l == "" || l[0] == '#' {
			continue
		}
		path, of, _ := strings.Cut(l, " ")
		typ, field, ok := strings.Cut(path, ".")
		if !ok {
			t.Fatalf("%q does not have the form TYPE.FIELD", l)
		}
		fields[typ] = append(fields[typ], field)
		types[path] = of
	}
	return fields, types
}

func (t *kubeType) apiName() string {
	if t.api != "" {
		return t.api
	}
	return t.name
}

// TestKubeTableIsComplete checks that the table lists exactly the fields that Kubernetes has for each type, and that it
// includes the type of every supported field.
func TestKubeTableIsComplete(t *testing.T) {
	t.Parallel()
	fields, types := apiFields(t)
	read := map[string]bool{}
	for _, typ := range slices.Concat(kubeTypes...) {
		read[typ.apiName()] = true
	}
	for _, typ := range slices.Concat(kubeTypes...) {
		want, got := slices.Sorted(slices.Values(fields[typ.apiName()])), slices.Sorted(slices.Values(typ.names()))
		if d := cmp.Diff(want, got); d != "" {
			t.Errorf("%s: -Kubernetes +table\n%s", typ.name, d)
		}
		for _, f := range typ.fields {
			if of := types[typ.apiName()+"."+f.name]; f.is == supported && of != "" && !read[of] {
				t.Errorf("%s.%s is supported, but its type %s is not in the table", typ.name, f.name, of)
			}
			if f.is != supported && f.note == "" {
				t.Errorf("%s.%s is %s, but has no note with the reason", typ.name, f.name, f.is)
			}
		}
	}
}

// TestKubeTableIsTrue passes every field to the decoder and checks that the outcome matches the table. A supported field
// must change the decoded object, unless it is listed in kubeChecks. An ignored field must not change it.
func TestKubeTableIsTrue(t *testing.T) {
	t.Parallel()
	for _, typ := range slices.Concat(kubeTypes...) {
		open, ok := kubePlaces[typ.name]
		if !ok {
			t.Errorf("%s has no manifest to test its fields in. Add one to kubePlaces", typ.name)
			continue
		}
		for _, f := range typ.fields {
			value := kubeValues[typ.name+"."+f.name]
			if value == "" {
				value = kubeValues[f.name]
			}
			if value == "" {
				value = "{x: y}" // the decoder does not read the value
			}
			in := open(f.name+": "+value) + kubeMap
			_, diags := Decode([]Source{{Name: "x.yaml", Data: []byte(in)}})
			if err := checkOutcome(f, diags); err != nil {
				t.Errorf("%s.%s (%s): %v\n%s", typ.name, f.name, f.is, err, in)
			}
			if f.is == refused {
				continue
			}
			if effect := decoded(t, in) != decoded(t, open("-"+f.name)+kubeMap); effect != (f.is == supported && !kubeChecks[typ.name+"."+f.name]) {
				t.Errorf("%s.%s (%s): the field changes the object: got %v, want the opposite\n%s", typ.name, f.name, f.is, effect, in)
			}
		}
	}
}

// kubeChecks lists the supported fields that are only validated and do not change the decoded object.
var kubeChecks = wordSet(`
	StatefulSetSpec.selector LabelSelector.matchLabels LabelSelector.matchExpressions
	LabelSelectorRequirement.key LabelSelectorRequirement.operator LabelSelectorRequirement.values
	PersistentVolumeClaimSpec.accessModes PersistentVolumeClaimSpec.volumeMode
	TemplateMeta.annotations
	PodSpec.restartPolicy PodSpec.dnsPolicy PodSpec.os PodSpec.hostUsers PodOS.name
	PodSecurityContext.runAsNonRoot SecurityContext.runAsNonRoot
	TopologySpreadConstraint.whenUnsatisfiable Affinity.nodeAffinity Affinity.podAffinity Affinity.podAntiAffinity
	Volume.emptyDir EmptyDirVolumeSource.medium PodAffinityTerm.namespaces
	ContainerPort.hostPort VolumeMount.mountPropagation
	ConfigMapVolumeSource.optional ConfigMapProjection.optional ConfigMapEnvSource.optional ConfigMapKeySelector.optional
	ServiceSpec.clusterIP ServiceSpec.type ServicePort.targetPort
	ServiceSpec.loadBalancerIP ServiceSpec.loadBalancerSourceRanges ServicePort.nodePort
	PodDisruptionBudget.apiVersion PodDisruptionBudget.kind PodDisruptionBudget.metadata PodDisruptionBudget.spec
	PodDisruptionBudgetSpec.selector PodDisruptionBudgetSpec.minAvailable PodDisruptionBudgetSpec.maxUnavailable
`)

func wordSet(s string) map[string]bool {
	out := map[string]bool{}
	for w := range strings.FieldsSeq(s) {
		out[w] = true
	}
	return out
}

// decoded returns the objects of a manifest as JSON, without their source positions.
func decoded(t *testing.T, text string) string {
	t.Helper()
	objs, _ := Decode([]Source{{Name: "x.yaml", Data: []byte(text)}})
	b, err := json.Marshal(objs)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// checkOutcome compares the diagnostics with the outcome that the table specifies.
func checkOutcome(f kubeField, diags []Diagnostic) error {
	var warnings, refusals, others []string
	for _, d := range diags {
		switch {
		case d.Warning && strings.Contains(d.Message, "ignored") && strings.Contains(d.Message, "."+f.name):
			warnings = append(warnings, d.String())
		case !d.Warning && strings.HasSuffix(d.Path, "."+f.name) && d.Message == f.note:
			refusals = append(refusals, d.String())
		case d.IsHazard() && strings.HasSuffix(d.Path, "."+f.name) && f.is == refusedIfNew:
			refusals = append(refusals, d.String())
		case !d.Warning:
			others = append(others, d.String())
		}
	}
	want := map[outcome][2]int{supported: {0, 0}, silent: {0, 0}, ignored: {1, 0}, refused: {0, 1}, refusedIfNew: {0, 1}}[f.is]
	if got := [2]int{len(warnings), len(refusals)}; got != want {
		return fmt.Errorf("got %d warnings that the field is ignored and %d refusals, want %v: %v", got[0], got[1], want, diags)
	}
	if len(others) > 0 {
		return fmt.Errorf("unexpected errors: %v", others)
	}
	return nil
}

// TestKubeKinds checks that each unsupported kind is ignored or refused as the table specifies.
func TestKubeKinds(t *testing.T) {
	t.Parallel()
	for _, k := range kubeKinds {
		if k.is == supported {
			continue // the golden cases in testdata cover these
		}
		in := fmt.Sprintf("apiVersion: %s\nkind: %s\nmetadata: {name: x}\n", k.version, k.kind)
		objs, diags := Decode([]Source{{Name: "x.yaml", Data: []byte(in)}})
		if len(objs) != 0 || len(diags) != 1 || diags[0].Warning != (k.is == ignored) {
			t.Errorf("%s is %s, got %v, %v", k.kind, k.is, objs, diags)
			continue
		}
		if want := strings.ReplaceAll(k.note, "%s", k.kind); !strings.Contains(diags[0].Message, want) {
			t.Errorf("%s: got %q, want it to contain %q", k.kind, diags[0].Message, want)
		}
	}
}

// TestKubeDocument checks that kubernetes.md matches the table.
func TestKubeDocument(t *testing.T) {
	t.Parallel()
	const file = "../docs/reference/kubernetes.md"
	got := kubeDocument()
	if *update {
		if err := os.WriteFile(file, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	want, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if d := cmp.Diff(string(want), got); d != "" {
		t.Errorf("%s does not match the table (rewrite with -update): -file +table\n%s", file, d)
	}
}

const kubeIntro = `# Kubernetes manifests

This page describes how supd handles each field of a Kubernetes apps/v1 StatefulSet and its pod template, and of ConfigMaps, Services and PodDisruptionBudgets.
It is generated from the table that the decoder uses (kube_table*.go), and a test checks that the table covers every field in Kubernetes 1.36.

- **supported**: The field has the same meaning as in Kubernetes. The note names the native field that it becomes, which is then validated like any
  native definition. To see the full translation, run ` + "`supctl convert -f FILE -o hcl`" + `.
- **ignored with a warning**: The field matters only to Kubernetes itself. A single warning lists all such fields in a document.
- **ignored silently**: The field is set by the Kubernetes API server, or describes what supd always does.
- **rejected**: Ignoring the field would change the meaning of the manifest. The note is the error message. ` + "`false`" + ` and empty values are accepted, because they
  are equivalent to omitting the field.
- **rejected for a new volume**: The field asks for existing data, which the volume would not have. It has no effect on a volume that exists.

**ConfigMaps** must be applied together with the sets that use them, in any order. Put them in the same file or directory, or add another ` + "`-f`" + `.
supd does not store the ConfigMap itself. It copies the values that a set uses, literally, into the files and environment variables of the set's template.
Unlike in Kubernetes, applying a changed ConfigMap therefore changes the template and triggers a rollout, one member at a time. A member never picks up
new values unexpectedly at a later restart, and ` + "`supctl rollout undo`" + ` also restores the old values.

Files from a ConfigMap are owned by the user of the process that they belong to. They are written to a scratch directory that is recreated at every start, and are
mounted read-only. As in Kubernetes, the mount hides any existing files under the mountPath. A missing ConfigMap is an error unless the reference is optional,
and an unused ConfigMap produces a warning. A set and its ConfigMap values can total about 500 KiB, because a Raft log entry contains them twice.

**Secrets** are [stored in the cluster](../guides/secrets.md) by ` + "`supctl apply`" + `, and ` + "`secretKeyRef`" + `, ` + "`envFrom`" + ` and volumes find them there. A file at
` + "`/etc/supd/secrets/NAMESPACE/NAME/KEY`" + ` on a node takes precedence. While a required key exists in neither place, the member waits with the reason ` + "`SecretMissing`" + `.
A Secret document with an invalid name, key or value is skipped with a warning, or refused if the cluster already stores that Secret. ` + "`supctl delete -f FILE`" + ` and ` + "`supctl convert`" + ` skip all Secret documents.
` + "`$(VAR)`" + ` in ` + "`command`" + ` or ` + "`args`" + ` can refer to a secret, with a warning that process listings show the value. If a Secret in ` + "`envFrom`" + ` is not in the same files,
its keys are looked up when the member starts, and a name that it lacks stays as literal text. In that case, an argument that contains spaces can refer only to
uppercase names, because ` + "`$(hostname)`" + ` in a script is a command. A variable's ` + "`value`" + ` cannot refer to a secret. Store the whole value in the Secret instead.
Running members, including their probes and hooks, keep the values that they started with.
` + "`supctl status`" + ` lists the members whose secrets have changed, and ` + "`supctl restart`" + ` [gives them the new values](../guides/secrets.md#change-a-secret).

**Volumes.** An emptyDir or a new claim is owned by the first container's user. An access control list gives access to the users of the other containers that
mount it. If a program switches to another user after it starts, list that user in ` + "`mountUsers`" + ` in its Program. A claim that a pod refers to by name (` + "`persistentVolumeClaim`" + `)
becomes the volume of a single-member set, and starts empty. A ` + "`hostPath`" + ` stays on its node, so if it holds data, pin the set to that node with ` + "`nodeSelector`" + `.

**Existing data** does not come with a claim, because supd has no PersistentVolumes. ` + "`apply`, `plan` and `convert`" + ` therefore refuse a set whose claim asks for existing storage, with
` + "`volumeName`, `selector`, `ReadOnlyMany` as its only access mode, or the `claimRef`" + ` of a PersistentVolume. That includes the claim of one member, such as ` + "`data-db-0`" + `.
To use the data, [import its directory](../guides/import.md) before you apply the manifest. To start without it, remove the field.
` + "`apply` and `plan`" + ` accept the field if the set already has that volume, or if its first member has a retained one.

**localhost** is private to each member if the cluster has an [address pool](../concepts/network.md). Without a pool, members share their node's network, and each program must listen on its
member's own address (` + "`fieldRef: status.podIP`" + `, or ` + "`${member.ip}`" + ` in a native definition). A program that listens on 0.0.0.0 blocks the port for the other members on the node,
and a probe that connects to localhost might reach a different member.

**Manifests for a whole application** can be used with the ` + "`--only-sets`" + ` flag of ` + "`apply`" + `, ` + "`validate`" + `, ` + "`plan`" + `, ` + "`diff`" + ` and ` + "`convert`" + `. The flag keeps the StatefulSets and their Services, ConfigMaps, Secrets,
claims and disruption budgets. Every other document is reported as ` + "`skipped`" + `, as are Service settings that supd would otherwise reject. Review that list, because
traffic that a NetworkPolicy would block is allowed. The flag never skips any part of a StatefulSet. Render Helm charts and kustomizations first:

    helm template db ./chart | supctl apply -f - --only-sets
    kubectl kustomize ./overlay | supctl apply -f - --only-sets

Bitnami charts include a NetworkPolicy, so they need either this flag or ` + "`--set networkPolicy.enabled=false`" + `. Their commands are scripts inside the image, which a Program must supply.

**Services** give the members a DNS name. The service named in a set's serviceName lists the set's members, whether or not it is headless. Any other service lists the members of the one
set that is applied with it and whose template labels match its selector (` + "`selector: {supd/set: NAME}`" + ` in a native definition).
A service that selects one pod becomes a name of that member. Unless the service is headless, that name also resolves while the member is not ready.

| Kubernetes Service | Becomes |
|---|---|
| Headless, or ClusterIP with equal ports | a DNS name for the addresses of the ready members |
| ClusterIP with another targetPort | an address from the pool that only nodes and members can use. It is rejected without a pool, and stays a DNS name with ` + "`--only-sets`" + ` |
| NodePort | a port on every node, assigned from 30000 to 32767 unless the manifest specifies one |
| LoadBalancer | node ports, and an address if the cluster has a pool |

Node ports and load balancer addresses accept clients in the private IPv4 ranges, or in loadBalancerSourceRanges. ` + "`plan`" + ` and ` + "`apply`" + ` name each port that they open.
In the following cases, a NodePort or LoadBalancer service is stored as only a DNS name, and a warning gives the reason:

- A node runs an earlier version of supd, runs without root, or runs in an unprivileged container.
- The service has a UDP port, or a named targetPort without a fixed number.
- Another service, a program or a member uses the node port, the namespace's rules or quota do not allow it, or the pool has no free address.
- The service is already stored as only a DNS name for one of these reasons, or by an [earlier version](../guides/upgrade.md#notes-on-earlier-versions).

To open such a service, remove the cause, add the annotation ` + "`supd/open: \"true\"`" + ` and apply the manifest again. The annotation also overrides the check for nodes without root
or in containers, and ` + "`--only-sets`" + `. If the cluster cannot make a change to a service that is already open, it refuses the change and leaves the service open.

A field that is not in any of these tables is an error, and the message suggests the closest match. A container's ` + "`image`" + ` is the name of a Program, which defines how to run
the image on these hosts ([some Programs are built in](images.md)). Without a Program, the container's own ` + "`command`" + ` must be runnable on the host. [Containers](containers.md) describes the shell, files and limits that every container gets. For examples, see [definition/testdata/manifests](../../definition/testdata/manifests).
`

func kubeDocument() string {
	var b strings.Builder
	b.WriteString(kubeIntro + "\n## Documents\n\n| kind | apiVersion | status | note |\n|---|---|---|---|\n")
	for _, k := range kubeKinds {
		fmt.Fprintf(&b, "| %s | %s | %s | %s |\n", k.kind, k.version, k.is, strings.ReplaceAll(k.note, "%s", k.kind))
	}
	for _, part := range []struct {
		title string
		types []kubeType
	}{
		{"StatefulSet", kubeSetTypes},
		{"Pod", kubePodTypes},
		{"Containers", kubeContainerTypes},
		{"ConfigMaps, Secrets, and what names them", kubeConfigTypes},
		{"Service and PodDisruptionBudget", kubeServiceTypes},
	} {
		fmt.Fprintf(&b, "\n## %s\n", part.title)
		for _, typ := range part.types {
			fmt.Fprintf(&b, "\n**%s**: %s\n\n| field | status | note |\n|---|---|---|\n", typ.apiName(), typ.where)
			for _, f := range typ.fields {
				fmt.Fprintf(&b, "| %s | %s | %s |\n", f.name, f.is, f.note)
			}
		}
	}
	return b.String()
}
