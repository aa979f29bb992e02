package programs

// StoredScripts returns the scripts that 0.4.0 has for a variant of a Program, by name.
func StoredScripts(variant string) map[string]string { return storedScripts()[variant] }
