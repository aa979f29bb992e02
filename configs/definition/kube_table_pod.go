package definition

const (
	noRuntime       = "supd does not use a container runtime"
	kubernetesOnly  = "used only by the Kubernetes scheduler"
	confinement     = "applied by container runtimes, and not enforced by supd"
	hostNamespaces  = "sharing the host's namespaces is " + notYet
	namesAndResolve = "custom hostname and DNS settings are " + notYet
	wholePod        = "pod-level resources are " + notYet
	noWindows       = "Windows is not supported"
	nonRoot         = "nonRoot. The process must run as a non-root user. The user comes from runAsUser or, if that is unset, from the Program"
	overwritten     = "as in a Kubernetes StatefulSet, this field is overwritten. The DNS name of each member is MEMBER.SERVICE"
	noTerminal      = "you cannot attach to a member, and its standard input is empty. For a terminal, use supctl exec -it"
)

var kubePodTypes = []kubeType{
	{"PodTemplateSpec", "", "spec.template", []kubeField{
		{"metadata", supported, ""},
		{"spec", supported, ""},
	}},
	{"TemplateMeta", "ObjectMeta", "spec.template.metadata", serverMeta(
		kubeField{"labels", supported, "used by the selector, affinity and fieldRef. " +
			"Members get these labels (through the supd/member-labels annotation) and the labels of their set"},
		kubeField{"annotations", supported, "used only by fieldRef"},
		kubeField{"name", ignored, "members are named after their set"},
		kubeField{"namespace", ignored, "the set's namespace is used"},
		kubeField{"generateName", ignored, "members are named after their set"},
		kubeField{"ownerReferences", refused, noOwners},
		kubeField{"finalizers", refused, noFinalizers},
	)},
	{"PodSpec", "", "spec.template.spec", []kubeField{
		{"containers", supported, "processes. The first container is the main process"},
		{"initContainers", supported, "init steps. They run without a time limit, as in Kubernetes"},
		{"volumes", supported, "scratch directories, either empty (emptyDir) or with files (configMap, secret, projected, downwardAPI). " +
			"Host paths and named claims are also supported"},
		{"terminationGracePeriodSeconds", supported, "processes[].stop.timeout"},
		{"securityContext", supported, ""},
		{"nodeSelector", supported, "placement.nodeSelector. " +
			"Every node has the labels kubernetes.io/os, kubernetes.io/arch and kubernetes.io/hostname. " +
			"The labels zone and topology.kubernetes.io/zone match each other"},
		{"topologySpreadConstraints", supported, "placement.spread"},
		{"affinity", supported, ""},
		{"hostNetwork", supported, "network.mode: Node"},
		{"restartPolicy", supported, "must be Always. A pulled image keeps its changed files across a restart, until the process fails repeatedly"},
		{"dnsPolicy", supported, "ClusterFirst and ClusterFirstWithHostNet are accepted. " +
			"The value Default becomes network.resolve: Host. The value None is rejected"},
		{"os", supported, "must be linux"},
		{"hostUsers", supported, "must be true, because user namespaces are not supported"},
		{"hostPID", supported, "true becomes isolation: Host. Setting it to false is the same as omitting it"},
		{"serviceAccountName", ignored, onlyAPIClients},
		{"serviceAccount", ignored, onlyAPIClients},
		{"automountServiceAccountToken", ignored, onlyAPIClients},
		{"imagePullSecrets", supported, "imagePullSecrets. They are used only with images = Pull"},
		{"schedulerName", ignored, kubernetesOnly},
		{"schedulingGates", ignored, kubernetesOnly},
		{"schedulingGroup", ignored, kubernetesOnly},
		{"tolerations", ignored, "nodes have no taints. To keep members off a node, cordon it or use nodeSelector"},
		{"priority", ignored, noPreemption},
		{"priorityClassName", ignored, noPreemption},
		{"preemptionPolicy", ignored, noPreemption},
		{"readinessGates", ignored, "only Kubernetes controllers set these conditions"},
		{"runtimeClassName", ignored, noRuntime},
		{"overhead", ignored, noRuntime},
		{"enableServiceLinks", ignored, "supd never sets environment variables for other services"},
		{"hostIPC", refused, hostNamespaces},
		{"shareProcessNamespace", silent, "the processes of a member can always see each other"},
		{"dnsConfig", refused, namesAndResolve},
		{"hostAliases", refused, namesAndResolve},
		{"hostname", ignored, overwritten},
		{"hostnameOverride", refused, namesAndResolve},
		{"subdomain", ignored, overwritten},
		{"setHostnameAsFQDN", refused, namesAndResolve},
		{"nodeName", supported, "placement.nodeSelector, using the label kubernetes.io/hostname"},
		{"activeDeadlineSeconds", refused, "activeDeadlineSeconds is " + notYet + ". A member runs until it is stopped"},
		{"ephemeralContainers", refused, "ephemeral containers are " + notYet},
		{"resources", refused, wholePod},
		{"resourceClaims", refused, wholePod},
	}},
	{"PodSecurityContext", "", "spec.template.spec.securityContext", []kubeField{
		{"runAsUser", supported, "the user field of each process that does not set its own"},
		{"runAsGroup", supported, "the group field of each process that does not set its own"},
		{"runAsNonRoot", supported, nonRoot},
		{"supplementalGroups", supported, "supplementaryGroups"},
		{"fsGroup", supported, "volumes[].owner with mode 2770, and supplementaryGroups. Existing files get the group only with images = Pull"},
		{"fsGroupChangePolicy", ignored, "the owner of a directory is set when the directory is created, and with images = Pull when the user or group changes"},
		{"supplementalGroupsPolicy", ignored, noRuntime},
		{"seccompProfile", supported, "applies to each container that does not set its own"},
		{"appArmorProfile", ignored, confinement},
		{"seLinuxOptions", ignored, confinement},
		{"seLinuxChangePolicy", ignored, confinement},
		{"sysctls", refused, "kernel settings apply to the whole host. Configure them on the hosts (/etc/sysctl.d) and remove them from the manifest"},
		{"windowsOptions", refused, noWindows},
	}},
	{"LocalObjectReference", "", "spec.template.spec.imagePullSecrets[]", []kubeField{{"name", supported, "the name of a secret in the set's namespace"}}},
	{"PodOS", "", "spec.template.spec.os", []kubeField{{"name", supported, "must be linux"}}},
	{"TopologySpreadConstraint", "", "spec.template.spec.topologySpreadConstraints[]", []kubeField{
		{"topologyKey", supported, "placement.spread. kubernetes.io/hostname becomes node. " +
			"topology.kubernetes.io/zone becomes zone, and nodes can use either label name. " +
			"Only one key is allowed in addition to kubernetes.io/hostname"},
		{"whenUnsatisfiable", supported, "always behaves as ScheduleAnyway. DoNotSchedule produces a warning"},
		{"labelSelector", silent, "spreading always applies to the set's own members"},
		{"matchLabelKeys", silent, "spreading always applies to the set's own members"},
		{"maxSkew", ignored, "supd picks the topology domain with the fewest members"},
		{"minDomains", ignored, "supd picks the topology domain with the fewest members"},
		{"nodeAffinityPolicy", ignored, "only nodes that match nodeSelector are considered"},
		{"nodeTaintsPolicy", ignored, "nodes have no taints"},
	}},
	{"Affinity", "", "spec.template.spec.affinity", []kubeField{
		{"podAntiAffinity", supported, ""},
		{"podAffinity", supported, ""},
		{"nodeAffinity", supported, ""},
	}},
	{"NodeAffinity", "", "spec.template.spec.affinity.nodeAffinity", []kubeField{
		{"preferredDuringSchedulingIgnoredDuringExecution", ignored, "preferences are not applied. " +
			"Members are spread across the nodes that match nodeSelector"},
		{"requiredDuringSchedulingIgnoredDuringExecution", supported, "placement.nodeAffinity"},
	}},
	{"NodeSelector", "", "...nodeAffinity." + required, []kubeField{{"nodeSelectorTerms", supported, "placement.nodeAffinity[]"}}},
	{"NodeSelectorTerm", "", "...nodeSelectorTerms[]", []kubeField{
		{"matchExpressions", supported, "match[]"},
		{"matchFields", supported, "match[]. The field metadata.name becomes the label kubernetes.io/hostname"},
	}},
	{"NodeSelectorRequirement", "", "...nodeSelectorTerms[].matchExpressions[]", []kubeField{
		{"key", supported, ""},
		{"operator", supported, "In, NotIn, Exists, DoesNotExist, Gt, Lt"},
		{"values", supported, ""},
	}},
	{"PodAffinity", "", "spec.template.spec.affinity.podAffinity", []kubeField{
		{"preferredDuringSchedulingIgnoredDuringExecution", ignored, "preferences are not applied. Each set is placed independently of the others"},
		{"requiredDuringSchedulingIgnoredDuringExecution", refused, "affinity between sets is " + notYet},
	}},
	{"PodAntiAffinity", "", "spec.template.spec.affinity.podAntiAffinity", []kubeField{
		{"requiredDuringSchedulingIgnoredDuringExecution", supported, "only between members of the same set. Other terms are rejected"},
		{"preferredDuringSchedulingIgnoredDuringExecution", ignored, "members are always spread across nodes"},
	}},
	{"PodAffinityTerm", "", "...podAntiAffinity.requiredDuringSchedulingIgnoredDuringExecution[]", []kubeField{
		{"topologyKey", supported, "kubernetes.io/hostname becomes placement.maxPerNode: 1. " +
			"Any other key becomes placement.onePer, with topology.kubernetes.io/zone shortened to zone"},
		{"labelSelector", supported, "must select the set's own members"},
		{"matchLabelKeys", silent, "only narrows the selector, which must already select the set's own members"},
		{"mismatchLabelKeys", silent, "has no effect unless it lists a label that all members share. " +
			"In that case, the anti-affinity term no longer keeps the members apart"},
		{"namespaces", supported, "must be the set's own namespace"},
		{"namespaceSelector", refused, "selecting other namespaces is " + notYet},
	}},
	{"Volume", "", "spec.template.spec.volumes[]", volumeSources()},
	{"HostPathVolumeSource", "", "spec.template.spec.volumes[].hostPath", []kubeField{
		{"path", supported, "mounts[].hostPath"},
		{"type", supported, "mounts[].hostPathType. A path that supd creates is owned by the container's user"},
	}},
	{"PersistentVolumeClaimVolumeSource", "", "spec.template.spec.volumes[].persistentVolumeClaim", []kubeField{
		{"claimName", supported, "volumes[].name. Rejected if several members or sets would share the claim, or if the retention policy is Delete"},
		{"readOnly", supported, "mounts[].readOnly"},
	}},
	{"EmptyDirVolumeSource", "", "spec.template.spec.volumes[].emptyDir", []kubeField{
		{"medium", supported, "the directory is always on disk, beside the member's secret files. Setting a medium produces a warning. /dev/shm is in memory"},
		{"sizeLimit", ignored, "the size of the directory is not limited"},
	}},
}

// volumeSources returns the fields of a pod's volume.
func volumeSources() []kubeField {
	out := []kubeField{
		{"name", supported, "scratch[].name. A volumeClaimTemplate with the same name takes precedence over this volume"},
		{"emptyDir", supported, "a scratch directory, accessible to the users of all containers that mount it. " +
			"A volume without a source is treated as an emptyDir"},
		{"configMap", supported, "a scratch directory and files[] entries. " +
			"The entries go to the first process that mounts the volume, or else to the main process. " +
			"A Program's file at the same path takes precedence"},
		{"projected", supported, "same as configMap"},
		{"downwardAPI", supported, "same as configMap"},
		{"secret", supported, "same as configMap, but copied from the cluster's secret or from files on the node"},
		{"hostPath", supported, "mounts[].hostPath"},
		{"persistentVolumeClaim", supported, "volumes[] with single: true. The set can have at most one member"},
		{"ephemeral", refused, "ephemeral volumes are " + notYet + ". Use an emptyDir, which has the same lifetime"},
		{"image", refused, "image volumes are " + notYet + " because supd does not use container images"},
	}
	for _, name := range []string{
		"nfs", "csi", "iscsi", "fc", "rbd", "cephfs", "glusterfs", "awsElasticBlockStore", "azureDisk", "azureFile", "cinder",
		"gcePersistentDisk", "vsphereVolume", "portworxVolume", "quobyte", "scaleIO", "storageos", "flocker", "flexVolume", "gitRepo",
		"photonPersistentDisk",
	} {
		out = append(out, kubeField{name, refused, name + " volumes are " + notYet})
	}
	return out
}

// containerFields appends the fields that containers and init containers share.
func containerFields(f ...kubeField) []kubeField {
	return append(f, []kubeField{
		{"name", supported, "name"},
		{"image", supported, "the image field, which names a Program"},
		{"command", supported, "command. $(VAR) can refer to the container's environment variables"},
		{"args", supported, "args. $(VAR) can refer to the container's environment variables"},
		{"env", supported, "env"},
		{"envFrom", supported, "env. The container's own env entries take precedence"},
		{"workingDir", supported, "workingDir"},
		{"volumeMounts", supported, "mounts, private to the process"},
		{"resources", supported, ""},
		{"securityContext", supported, ""},
		{"imagePullPolicy", ignored, "a pulled image stays pinned to its digest until you run supctl images update"},
		{"terminationMessagePath", ignored, "use the member's log instead"},
		{"terminationMessagePolicy", ignored, "use the member's log instead"},
		{"resizePolicy", refused, "resizing in place is " + notYet},
		{"restartPolicyRules", refused, "restart policy rules are " + notYet},
		{"volumeDevices", refused, "block devices are " + notYet},
		{"stdin", ignored, noTerminal},
		{"stdinOnce", ignored, noTerminal},
		{"tty", ignored, noTerminal},
	}...)
}

const noInitProbes = "init containers cannot have probes or hooks"

var kubeContainerTypes = []kubeType{
	{"Container", "", "spec.template.spec.containers[]", containerFields(
		kubeField{"ports", supported, "ports"},
		kubeField{"startupProbe", supported, "startup"},
		kubeField{"readinessProbe", supported, "readiness"},
		kubeField{"livenessProbe", supported, "liveness"},
		kubeField{"lifecycle", supported, ""},
		kubeField{"restartPolicy", refused, "per-container restart policies are " + notYet},
	)},
	{"InitContainer", "Container", "spec.template.spec.initContainers[]", containerFields(
		kubeField{"ports", ignored, "init steps do not publish ports"},
		kubeField{"startupProbe", refused, noInitProbes},
		kubeField{"readinessProbe", refused, noInitProbes},
		kubeField{"livenessProbe", refused, noInitProbes},
		kubeField{"lifecycle", refused, noInitProbes},
		kubeField{"restartPolicy", refused, "sidecar init containers are " + notYet},
	)},
	{"ContainerPort", "", "...containers[].ports[]", []kubeField{
		{"name", supported, "ports[].name. If the name is missing or another container uses it, " +
			"the port gets the Program's name for that number, or a name such as p3306"},
		{"containerPort", supported, "ports[].port"},
		{"protocol", supported, "ports[].protocol"},
		{"hostPort", supported, "must equal containerPort, because supd does not forward ports. Without hostNetwork, it produces a warning"},
		{"hostIP", refused, "binding a port to a host address is " + notYet},
	}},
	{"EnvVar", "", "...env[]", []kubeField{
		{"name", supported, "env[].name"},
		{"value", supported, "env[].value. $(VAR) can refer to variables that are defined earlier"},
		{"valueFrom", supported, ""},
	}},
	{"EnvVarSource", "", "...env[].valueFrom", []kubeField{
		{"fieldRef", supported, "env[].value, as a template"},
		{"secretKeyRef", supported, "env[].fromFile, which reads /etc/supd/secrets/NAMESPACE/NAME/KEY on the node if it exists, " +
			"and otherwise the cluster's secret"},
		{"configMapKeyRef", supported, "env[].value, used literally"},
		{"resourceFieldRef", supported, "env[].value"},
		{"fileKeyRef", refused, "fileKeyRef is " + notYet},
	}},
	{"ObjectFieldSelector", "", "...env[].valueFrom.fieldRef", []kubeField{
		{"fieldPath", supported, "metadata.name, .namespace, .uid, .labels['KEY'], .annotations['KEY'], " +
			"spec.nodeName, status.podIP, .podIPs, .hostIP, .hostIPs"},
		{"apiVersion", silent, onlyOneValue},
	}},
	{"SecretKeySelector", "", "...env[].valueFrom.secretKeyRef", []kubeField{
		{"name", supported, secretDir},
		{"key", supported, "a key of the secret, or the name of a file in its directory"},
		{"optional", supported, secretOptional},
	}},
	{"VolumeMount", "", "...volumeMounts[]", []kubeField{
		{"name", supported, "mounts[].volume"},
		{"mountPath", supported, "mounts[].mountPath"},
		{"subPath", supported, "mounts[].subPath"},
		{"readOnly", supported, "mounts[].readOnly. Volumes of type configMap, secret, projected and downwardAPI are always read-only"},
		{"mountPropagation", supported, "must be None"},
		{"subPathExpr", supported, "mounts[].subPathExpr. $(VAR) can refer to the container's environment variables, except for secrets"},
		{"recursiveReadOnly", refused, "recursive read-only mounts are " + notYet},
	}},
	{"ResourceRequirements", "", "...containers[].resources", []kubeField{
		{"limits", supported, "limits.cpu and limits.memory. A limit on ephemeral-storage is ignored with a warning, and other limits are rejected"},
		{"requests", ignored, "supd does not reserve resources"},
		{"claims", refused, "resource claims are " + notYet},
	}},
	{"ResourceFieldSelector", "", "...resourceFieldRef", []kubeField{
		{"resource", supported, "limits.cpu, limits.memory, requests.cpu or requests.memory. A missing limit defaults to node.cpus or node.memory"},
		{"divisor", supported, "the result is rounded up"},
		{"containerName", supported, ""},
	}},
	{"SecurityContext", "", "...securityContext", []kubeField{
		{"runAsUser", supported, "user"},
		{"runAsGroup", supported, "group"},
		{"runAsNonRoot", supported, nonRoot},
		{"allowPrivilegeEscalation", supported, "the inverse of noNewPrivileges. " +
			"If the field is omitted, programs cannot gain privileges through setuid (in Kubernetes, they can)"},
		{"readOnlyRootFilesystem", supported, "readOnlyPaths: [/]"},
		{"capabilities", supported, ""},
		{"seccompProfile", supported, ""},
		{"appArmorProfile", ignored, confinement},
		{"seLinuxOptions", ignored, confinement},
		{"procMount", ignored, confinement},
		{"privileged", refused, "privileged containers are " + notYet + ". " +
			"If the container runs sysctl, configure the setting on the hosts (/etc/sysctl.d) and remove that step. " +
			"Otherwise, list the capabilities that it needs in capabilities.add"},
		{"windowsOptions", refused, noWindows},
	}},
	{"SeccompProfile", "", "...securityContext.seccompProfile", []kubeField{
		{"type", supported, "RuntimeDefault becomes seccomp: Default, unless the set already runs without the filter. Localhost is ignored with a warning"},
		{"localhostProfile", ignored, confinement},
	}},
	{"Capabilities", "", "...securityContext.capabilities", []kubeField{
		{"add", supported, "capabilities, and also rootCapabilities if the Program chooses the user. ALL is rejected"},
		{"drop", supported, "root starts with the default capabilities of container runtimes, and other users start with none"},
	}},
	{"Lifecycle", "", "...containers[].lifecycle", []kubeField{
		{"postStart", supported, "hooks.postStart"},
		{"preStop", supported, "hooks.preStop"},
		{"stopSignal", supported, "stop.signal"},
	}},
	{"LifecycleHandler", "", "...lifecycle.postStart, preStop", []kubeField{
		{"exec", supported, "command"},
		{"httpGet", supported, "http. supd treats a status of 400 or higher as a failure"},
		{"tcpSocket", refused, "hooks other than exec, httpGet and sleep are " + notYet},
		{"sleep", supported, "a command hook that runs /bin/sleep, which a pulled image need not have"},
	}},
	{"SleepAction", "", "...lifecycle.postStart, preStop.sleep", []kubeField{
		{"seconds", supported, "command"},
	}},
	{"Probe", "", "...startupProbe, readinessProbe, livenessProbe", []kubeField{
		{"exec", supported, "exec"},
		{"httpGet", supported, "http"},
		{"tcpSocket", supported, "tcp"},
		{"grpc", supported, "grpc"},
		{"initialDelaySeconds", supported, "initialDelay"},
		{"periodSeconds", supported, "period"},
		{"timeoutSeconds", supported, "timeout"},
		{"successThreshold", supported, "successThreshold"},
		{"failureThreshold", supported, "failureThreshold"},
		{"terminationGracePeriodSeconds", supported, "stopTimeout"},
	}},
	{"ExecAction", "", "...exec", []kubeField{
		{"command", supported, "the program and its arguments. In probes, $(VAR) can refer to the container's environment variables"},
	}},
	{"HTTPGetAction", "", "...httpGet", []kubeField{
		{"path", supported, "http.path"},
		{"port", supported, "http.port"},
		{"host", supported, "http.host"},
		{"scheme", supported, "http.scheme"},
		{"httpHeaders", supported, "http.headers. Each header name can appear only once"},
	}},
	{"HTTPHeader", "", "...httpGet.httpHeaders[]", []kubeField{
		{"name", supported, ""},
		{"value", supported, ""},
	}},
	{"TCPSocketAction", "", "...tcpSocket", []kubeField{
		{"port", supported, "tcp.port"},
		{"host", supported, "tcp.host"},
	}},
	{"GRPCAction", "", "...grpc", []kubeField{
		{"port", supported, "grpc.port"},
		{"service", supported, "grpc.service"},
	}},
}
