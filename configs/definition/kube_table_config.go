package definition

const noTokens = "supd does not issue Kubernetes tokens or certificates"

// mapRefFields prepends the fields that refer to a ConfigMap.
func mapRefFields(f ...kubeField) []kubeField {
	return append([]kubeField{
		{"name", taken, "a ConfigMap in the same namespace that is applied with the set"},
		{"optional", taken, "a missing ConfigMap or key is omitted, with a warning"},
	}, f...)
}

const (
	itemsAsFiles   = "the files to create. If omitted, each key becomes a file"
	secretDir      = "the name of a directory in /etc/supd/secrets/NAMESPACE"
	secretOptional = "optional. The member starts even if the Secret or key is missing"
	modeOfFiles    = "files[].mode. Default: 0644"
)

var kubeConfigTypes = []kubeType{
	{kindConfigMap, "", "top level", []kubeField{
		{"apiVersion", taken, ""},
		{"kind", taken, ""},
		{"metadata", taken, "name and namespace. Only the values that sets use are stored"},
		{"data", taken, "used literally, not as templates"},
		{"binaryData", taken, "can be mounted as files if the decoded value is text. Other values are rejected"},
		{"immutable", silent, "a changed value always changes the template and triggers a rollout"},
	}},
	{"ConfigMapVolumeSource", "", "spec.template.spec.volumes[].configMap", mapRefFields(
		kubeField{"items", taken, itemsAsFiles},
		kubeField{"defaultMode", taken, modeOfFiles},
	)},
	{"SecretVolumeSource", "", "spec.template.spec.volumes[].secret", []kubeField{
		{"secretName", taken, secretDir},
		{"optional", taken, secretOptional},
		{"items", taken, "files[].fromFile. If items is omitted, files[].fromDir is used"},
		{"defaultMode", taken, modeOfFiles},
	}},
	{"SecretProjection", "", "...projected.sources[].secret", []kubeField{
		{"name", taken, secretDir},
		{"optional", taken, secretOptional},
		{"items", taken, itemsAsFiles},
	}},
	{"SecretEnvSource", "", "...envFrom[].secretRef", []kubeField{
		{"name", taken, secretDir},
		{"optional", taken, secretOptional},
	}},
	{"KeyToPath", "", "...items[]", []kubeField{
		{"key", taken, "files[].content"},
		{"path", taken, "files[].path"},
		{"mode", taken, "files[].mode"},
	}},
	{"ProjectedVolumeSource", "", "spec.template.spec.volumes[].projected", []kubeField{
		{"sources", taken, ""},
		{"defaultMode", taken, modeOfFiles},
	}},
	{"VolumeProjection", "", "...projected.sources[]", []kubeField{
		{"configMap", taken, "same as a configMap volume"},
		{"downwardAPI", taken, "same as a downwardAPI volume"},
		{"secret", taken, "same as a secret volume"},
		{"serviceAccountToken", refused, noTokens},
		{"clusterTrustBundle", refused, noTokens},
		{"podCertificate", refused, noTokens},
	}},
	{"ConfigMapProjection", "", "...projected.sources[].configMap", mapRefFields(
		kubeField{"items", taken, itemsAsFiles},
	)},
	{"DownwardAPIVolumeSource", "", "spec.template.spec.volumes[].downwardAPI", []kubeField{
		{"items", taken, "the files to create"},
		{"defaultMode", taken, modeOfFiles},
	}},
	{"DownwardAPIProjection", "", "...projected.sources[].downwardAPI", []kubeField{
		{"items", taken, "the files to create"},
	}},
	{"DownwardAPIVolumeFile", "", "...downwardAPI.items[]", []kubeField{
		{"path", taken, "files[].path"},
		{"mode", taken, "files[].mode"},
		{"fieldRef", taken, "files[].content, as a template. Also accepts all of metadata.labels or metadata.annotations"},
		{"resourceFieldRef", taken, "files[].content"},
	}},
	{"EnvFromSource", "", "...containers[].envFrom[]", []kubeField{
		{"configMapRef", taken, "env, with one variable for each key in data"},
		{"prefix", taken, "added to the start of each variable name"},
		{"secretRef", taken, "env[].fromDir, with one variable for each file"},
	}},
	{"ConfigMapEnvSource", "", "...envFrom[].configMapRef", mapRefFields()},
	{"ConfigMapKeySelector", "", "...env[].valueFrom.configMapKeyRef", mapRefFields(
		kubeField{"key", taken, ""},
	)},
}
