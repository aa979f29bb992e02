package definition

import (
	"cmp"

	"supd/supervisor/spec"
)

// workload holds the state for translating a StatefulSet's pod into a native body.
type workload struct {
	*kube
	body                *node
	labels, annotations map[string]string
	name, namespace     string
	podSpec             *node
	volumes, scratch    []*node
	// configs are the volumes that hold files. uses are the ConfigMaps that those volumes and the variables refer to.
	configs []*configVolume
	uses    []*configMap
	// refused marks the volumes that were already rejected. Their mounts are skipped.
	refused map[string]bool
	// mountAs has, for host paths and claims by name, the fields that each mount of the volume gets.
	mountAs map[string]*node
	// ports are those of the containers so far, and portNumbers the numbers of their names in the manifest.
	ports       []*node
	portNumbers map[string]int
	// apart are the selectors of the required anti-affinity.
	apart []*node
	// assumedInArgs becomes the Definition's field of that name.
	assumedInArgs map[string]bool
	// current is the container that is being read.
	current *node
	// Defaults from the pod, for containers that do not specify their own.
	user, group *node
	groups      []*node
	nonRoot     *node
	seccomp     *node
	grace       *node
	hasFSGroup  bool
	// classes are the storageClassNames of the volumes, as VOLUME=CLASS.
	classes []string
	// bound are the volumes whose claims ask for existing storage.
	bound []boundVolume
}

// pod reads the pod's spec.
func (w *workload) pod(n *node) {
	f := w.in(n, "PodSpec")
	w.grace = w.seconds(f.take("terminationGracePeriodSeconds"))
	w.hasFSGroup = !n.get("securityContext").get("fsGroup").missing()
	w.podVolumes(f)
	w.podSecurity(f.take("securityContext"), mainUser(n))
	w.placement(f)
	w.pullSecrets(f.take("imagePullSecrets"))
	w.network(f)
	w.fixed(f)
	inits, containers := f.objects("initContainers", "InitContainer"), f.objects("containers", "Container")
	f.end()

	if len(containers) == 0 {
		w.errorf(n, "at least one container is required")
	}
	var init, processes []*node
	for _, c := range inits {
		init = append(init, w.initContainer(c))
	}
	for _, c := range containers {
		processes = append(processes, w.container(c))
	}
	if len(processes) > 0 {
		w.assignRemainingFiles(processes[0])
	}

	setList(w.body, "volumes", w.volumes)
	setList(w.body, "scratch", w.scratch)
	setList(w.body, "init", init)
	setList(w.body, "processes", processes)
}

// setList adds a list at the position of its first item.
func setList(n *node, name string, items []*node) {
	if len(items) > 0 {
		n.set(name, items[0].list(items...))
	}
}

// network translates hostNetwork and dnsPolicy.
func (w *workload) network(f *kubeFields) {
	net := w.body.derive(object)
	if v := f.boolean("hostNetwork"); v.word() == "true" {
		net.set("mode", v.str(spec.NetworkNode))
	}
	switch v := f.take("dnsPolicy"); v.word() {
	case "", "ClusterFirst", "ClusterFirstWithHostNet":
	case "Default":
		net.set("resolve", v.str(spec.ResolveHost))
	default:
		w.errorf(v, "dnsPolicy %s is not supported. Use ClusterFirst, ClusterFirstWithHostNet or Default", v.text)
	}
	if len(net.keys) > 0 {
		w.body.set("network", net)
	}
}

// fixed checks the fields for which supd supports only one value.
func (w *workload) fixed(f *kubeFields) {
	if v := f.take("restartPolicy"); v != nil && v.text != "Always" {
		w.errorf(v, "restartPolicy %s is not supported. Use Always", v.text)
	}
	if v := f.boolean("hostPID"); v.word() == "true" {
		w.body.set("isolation", v.str(spec.IsolationHost))
	}
	os := w.in(f.take("os"), "PodOS")
	if name := os.take("name"); name != nil && name.text != "linux" {
		w.errorf(name, "operating system %s is not supported. supd runs only on linux", name.text)
	}
	os.end()
	if v := f.boolean("hostUsers"); v.word() == "false" {
		w.errorf(v, "user namespaces are %s. Members use the host's users", notYet)
	}
}

// podSecurity reads the user and groups for containers that specify none.
func (w *workload) podSecurity(n, mainUser *node) {
	f := w.in(n, "PodSecurityContext")
	w.user, w.group = account(f.take("runAsUser")), account(f.take("runAsGroup"))
	w.seccomp = w.seccompType(f.take("seccompProfile"))
	for _, g := range f.items("supplementalGroups") {
		w.groups = append(w.groups, account(g))
	}
	if g := f.take("fsGroup"); g != nil {
		w.fsGroup(g, cmp.Or(w.user, mainUser))
	}
	if w.nonRoot = f.boolean("runAsNonRoot"); w.nonRoot.word() == "true" && w.user.word() == "0" {
		w.errorf(w.nonRoot, "runAsNonRoot requires a runAsUser other than 0")
	}
	f.end()
}

// mainUser returns the user that the pod's first container specifies.
func mainUser(pod *node) *node {
	if l := pod.get("containers"); l != nil && len(l.items) > 0 {
		return account(l.items[0].get("securityContext").get("runAsUser"))
	}
	return nil
}

// fsGroup assigns the volumes to the group, and adds every container to that group. Without a user, the volumes belong to
// the user of the main process, which a Program may specify.
func (w *workload) fsGroup(g, user *node) {
	w.groups = append(w.groups, account(g))
	for _, v := range w.volumes {
		v.set("mode", g.str("2770"))
		v.set("owner", g.str(user.word()+":"+g.text))
	}
}

// account converts a numeric user or group ID into a string node.
func account(n *node) *node {
	if n != nil && n.kind == number {
		return n.str(n.text)
	}
	return n
}

// pullSecrets translates imagePullSecrets. It ignores invalid entries, because they do not matter with images = Host.
func (w *workload) pullSecrets(n *node) {
	if n.missing() {
		return
	}
	var names []*node
	for _, item := range n.items {
		if name := item.get("name"); !name.missing() && spec.CheckSecretName(name.text) == nil && len(names) < spec.MaxPullSecrets {
			names = append(names, name.str(name.text))
		} else {
			w.ignored = append(w.ignored, item.path)
		}
	}
	if len(names) > 0 {
		w.body.set("imagePullSecrets", n.list(names...))
	}
}
