package main

import (
	"fmt"
	"io/fs"
	"path/filepath"
	"time"

	"supd/supervisor/core/human"
)

// copyMeter shows the progress of a copy, whose bytes are written to it. A short copy shows nothing.
type copyMeter struct {
	shown       *progress
	subject     string
	done, total int64 // total is 0 if it is not known
	began, next time.Time
}

const redrawPause = 200 * time.Millisecond

func (a *app) copyMeter(subject string, total int64) *copyMeter {
	m := &copyMeter{shown: a.progress(), subject: subject, total: total, began: a.now()}
	m.next = m.began.Add(plainPause)
	if m.shown.terminal {
		m.next = m.began.Add(redrawPause)
	}
	return m
}

func (m *copyMeter) Write(b []byte) (int, error) {
	m.done += int64(len(b))
	now := m.shown.now()
	if now.Before(m.next) {
		return len(b), nil
	}
	m.next = now.Add(redrawPause)
	amount := human.Bytes(m.done)
	if m.total > 0 { // archive headers make done slightly larger than total
		amount = human.Bytes(min(m.done, m.total)) + " of " + human.Bytes(m.total)
	}
	rate := int64(float64(m.done) / now.Sub(m.began).Seconds())
	m.shown.show(progressLine{subject: m.subject, done: m.done, total: m.total, note: "copying", detail: fmt.Sprintf("%s, %s/s", amount, human.Bytes(rate))})
	return len(b), nil
}

// treeSize adds up the files at and below path. It skips what it cannot read, which the copy itself reports.
func treeSize(path string) (size int64) {
	_ = filepath.WalkDir(path, func(_ string, d fs.DirEntry, err error) error {
		if err == nil && d.Type().IsRegular() {
			if info, err := d.Info(); err == nil {
				size += info.Size()
			}
		}
		return nil
	})
	return size
}
