package builtin

// StoredScripts returns the scripts that 0.4.0 has for a variant of a Program, by name.
func StoredScripts(variant string) map[string]string { return storedScripts()[variant] }

// AddedScripts returns the commands that a node adds to PostgreSQL's scripts, by name.
func AddedScripts() map[string]string {
	return map[string]string{DataCommand: dataCommands()[postgres().script], UpgradeCommand: postgresUpgrade()}
}

// CommonRows returns the rows that apply to all Programs.
func CommonRows() []Row { return commonRows }

// Rows returns the rows that are specific to the Program. CommonRows apply too.
func (b *BuiltIn) Rows() []Row { return b.rows }
