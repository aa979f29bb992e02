package postgres

import (
	"context"
	"errors"
	"time"

	"supd/supervisor/programs/dbmanager/manager"
	"supd/supervisor/programs/dbmanager/wire"
	"supd/supervisor/sys/boottime"
)

const (
	// filesNotice is the notice whose detail is the result of filesDigest. supd compares it among the members.
	filesNotice = "files"
	// filesInterval is how often a member reads its files.
	filesInterval = 4 * time.Second
)

// filesWatch is what reportFiles remembers.
type filesWatch struct {
	checked manager.Timer
	seen    string
}

// reportFiles publishes the digest of the files that a change of primary does not carry over. A change must last for two
// readings, so that a reload in progress is not reported.
func (m *member) reportFiles(ctx context.Context) error {
	if !m.files.checked.Due(boottime.Now(), filesInterval) {
		return nil
	}

	declared, declaredErr := wire.ReadConfiguration(m.Path("../lib/" + wire.ConfigurationFile))
	_, rules, rulesErr := m.rulesFile()
	namesFile, namesFileErr := manager.ReadText(m.Path("ident_file"))
	names, namesErr := manager.ReadText(namesFile)
	system, systemErr := manager.ReadText(m.dataPath(autoConf))
	main, mainErr := manager.ReadText(m.dataPath(mainConf))
	if err := errors.Join(declaredErr, rulesErr, namesFileErr, namesErr, systemErr, mainErr); err != nil {
		return err
	}

	previous := m.files.seen
	m.files.seen = filesDigest(memberFiles{rules: rules, names: names, system: system, main: main}, declared.Access)
	if previous != "" && previous != m.files.seen {
		return nil
	}
	return m.UpdateNotices(ctx, func(notices manager.Notices) { notices[filesNotice] = m.files.seen })
}
