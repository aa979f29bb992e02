package storage

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/keeper"
	"supd/supervisor/spec"
	"supd/supervisor/sys/quota"
	"supd/volumes"
)

const (
	mib = 1 << 20
	uid = "aaaaaaaa"
)

// fakeDisk is a file system with one volume, together with the keeper that sets its quotas.
type fakeDisk struct {
	Keeper
	dir    volumes.Project // Size is that of the file system
	used   int64
	limits map[uint32]int64
	others map[uint32]bool // projects that have files elsewhere

	keeperErr, tagErr error
	silent            bool // statfs ignores limits
}

func (d *fakeDisk) Project(volumes.Claim) (volumes.Project, error) {
	p := d.dir
	if limit := d.limits[p.Tag.Project]; limit > 0 && p.Tag.Inherit && !d.silent {
		p.Size = min(p.Size, limit)
	}
	return p, nil
}

func (d *fakeDisk) SetProject(_ context.Context, _ volumes.Claim, project uint32) error {
	if limit := d.limits[project]; limit > 0 && d.used > limit {
		return errors.New("disk quota exceeded")
	}
	d.dir.Tag = quota.Tag{Project: project, Inherit: project != 0 && d.tagErr == nil}
	return d.tagErr
}

func (d *fakeDisk) Quota(_ context.Context, q keeper.Quota) (quota.Usage, error) {
	if d.keeperErr != nil {
		return quota.Usage{}, d.keeperErr
	}
	if q.Limit != nil {
		d.limits[q.Project] = *q.Limit
	}
	u := quota.Usage{Limit: d.limits[q.Project]}
	if q.Project == d.dir.Tag.Project {
		u.Files, u.Bytes = 1, d.used
	} else if d.others[q.Project] {
		u.Files = 1
	}
	return u, nil
}

// story runs the tasks of one volume, each with the outcome of the previous one.
type story struct {
	*fakeDisk
	t    *testing.T
	task limitTask
	off  bool
}

func newStory(t *testing.T) *story {
	t.Helper()
	d := &fakeDisk{dir: volumes.Project{Path: "/v/data", FileSystem: volumes.XFS, Size: 1000 * mib, BlockSize: 4096}, used: 2 * mib, limits: map[uint32]int64{}}
	return &story{fakeDisk: d, t: t, task: limitTask{pool: d, keeper: d, log: slog.New(slog.DiscardHandler), claim: volumes.Claim{UID: uid}, size: "8Mi"}}
}

func (s *story) expect(starting bool, reason string, bytes int64) {
	s.t.Helper()
	s.task.starting = starting
	run := s.task.enforce
	if s.off {
		run = s.task.remove
	}
	got, err := run(s.t.Context())
	if got.Reason != reason || got.Bytes != bytes || (got.Reason == "") != (got.Message == "") {
		s.t.Fatalf("got %+v and error %v, want reason %q and a limit of %d", got, err, reason, bytes)
	}
	s.task.last = got
}

func (s *story) start(reason string, bytes int64) { s.t.Helper(); s.expect(true, reason, bytes) }
func (s *story) check(reason string, bytes int64) { s.t.Helper(); s.expect(false, reason, bytes) }

func (s *story) wantTag(want quota.Tag) {
	s.t.Helper()
	if s.dir.Tag != want {
		s.t.Fatalf("the directory has the tag %+v, want %+v", s.dir.Tag, want)
	}
}

func (s *story) wantLimit(project uint32, want int64) {
	s.t.Helper()
	if got := s.limits[project]; got != want {
		s.t.Fatalf("project %d has the limit %d, want %d", project, got, want)
	}
}

func TestSizeLimit(t *testing.T) {
	t.Parallel()
	first, second := projectsOf(uid)[0], projectsOf(uid)[1]
	for name, tell := range map[string]func(*story){
		"a limit is set at the next start, and raised immediately": func(s *story) {
			s.check(spec.SizeNextStart, 0)
			s.wantTag(quota.Tag{})
			s.start("", 8*mib)
			s.used, s.task.size = 20*mib, "16Mi" // a privileged writer has exceeded both sizes
			s.check("", 16*mib)
		},
		"a limit is rounded up to whole blocks": func(s *story) {
			s.task.size = "10M"
			s.start("", 2442*4096)
		},
		"a full volume keeps its limit": func(s *story) {
			s.start("", 8*mib)
			s.used = 8 * mib
			s.start("", 8*mib)
		},
		"a volume that exceeds its size gets no limit": func(s *story) {
			s.used = 9 * mib
			s.start(spec.SizeExceeded, 0)
			s.used = 7 * mib
			s.check(spec.SizeExceeded, 0)
			s.wantLimit(first, 0)
			s.task.size = "16Mi"
			s.check("", 16*mib)
			s.task.size = "4Mi" // the set was created again
			s.start(spec.SizeExceeded, 0)
			s.wantLimit(first, 0)
		},
		"removing the size removes the limit": func(s *story) {
			s.start("", 8*mib)
			s.task.size = ""
			s.start(spec.SizeUnspecified, 0)
			s.wantLimit(first, 0)
		},
		"an ID in use is skipped, and an old limit is replaced": func(s *story) {
			s.others, s.limits[first], s.limits[second] = map[uint32]bool{first: true}, 3*mib, mib
			s.start("", 8*mib)
			s.wantTag(quota.Tag{Project: second, Inherit: true})
			s.wantLimit(first, 3*mib)
		},
		"a directory of another volume gets a new project": func(s *story) {
			other := projectsOf("bbbbbbbb")[0]
			s.dir.Tag, s.limits[other] = quota.Tag{Project: other, Inherit: true}, 8*mib
			s.check(spec.SizeNextStart, 0)
			s.start("", 8*mib)
			s.wantTag(quota.Tag{Project: first, Inherit: true})
		},
		"an administrator's project is left alone": func(s *story) {
			s.dir.Tag = quota.Tag{Project: 42, Inherit: true}
			s.start(spec.SizeForeignProject, 0)
			s.off = true
			s.start("", 0)
			s.wantTag(quota.Tag{Project: 42, Inherit: true})
		},
		"a file system without quotas gets no limit": func(s *story) {
			s.keeperErr = keeper.ErrNoQuota
			s.start(spec.SizeNoProjectQuota, 0)
			s.keeperErr = keeper.ErrDown
			s.check(spec.SizeNoProjectQuota, 0)
			s.keeperErr, s.dir.FileSystem = nil, ""
			s.start(spec.SizeNoProjectQuota, 0)
			s.wantTag(quota.Tag{})
		},
		"a limit that statfs does not report is removed": func(s *story) {
			s.silent = true
			s.start(spec.SizeNoProjectQuota, 0)
			s.wantLimit(first, 0)
		},
		"a disk that is smaller than the size is reported": func(s *story) {
			s.task.size, s.dir.OwnDisk = "2Gi", true
			s.start(spec.SizeOwnDisk, 0)
			s.dir.OwnDisk = false
			s.start(spec.SizeSmallDisk, 0)
			s.dir.Size = 4000 * mib
			s.check("", 2048*mib)
		},
		"an old keeper cannot set or change a limit": func(s *story) {
			s.keeperErr = keeper.ErrProtocol
			s.start(spec.SizeFailed, 0)
			s.wantTag(quota.Tag{})
			s.keeperErr = nil
			s.start("", 8*mib)
			s.keeperErr = keeper.ErrProtocol
			s.start("", 8*mib)
			s.task.size = "16Mi"
			s.check(spec.SizeFailed, 8*mib)
		},
		"an interrupted assignment is retried at the next start": func(s *story) {
			s.tagErr = errors.New("a file is immutable")
			s.start(spec.SizeFailed, 0)
			s.check(spec.SizeFailed, 0)
			if !strings.Contains(s.task.last.Message, "immutable") {
				s.t.Errorf("the message %q lacks the cause", s.task.last.Message)
			}
			s.tagErr = nil
			s.start("", 8*mib)
			s.wantTag(quota.Tag{Project: first, Inherit: true})
		},
		"root can exceed a limit on ext4": func(s *story) {
			s.task.template = &spec.Template{Processes: []spec.Process{{Name: "main", Exec: spec.Exec{User: "0"}}}}
			s.start("", 8*mib)
			s.dir.FileSystem = volumes.Ext4
			s.start(spec.SizePrivileged, 8*mib)
			s.task.template.Processes[0].Capabilities = []string{"CHOWN"}
			s.start("", 8*mib)
			s.task.template.Processes[0] = spec.Process{Name: "main", Exec: spec.Exec{User: "4711"}}
			s.start("", 8*mib)
		},
		"turning enforcement off removes the limit": func(s *story) {
			s.start("", 8*mib)
			s.off, s.keeperErr = true, keeper.ErrDown
			s.check(spec.SizeFailed, 8*mib)
			s.keeperErr = nil
			s.check("", 0)
			s.wantLimit(first, 0)
			s.wantTag(quota.Tag{Project: first, Inherit: true})
			s.start("", 0)
			s.wantTag(quota.Tag{})
			if s.task.last != (state.SizeLimit{}) {
				s.t.Errorf("got %+v, want no record", s.task.last)
			}
		},
	} {
		t.Run(name, func(t *testing.T) { tell(newStory(t)) })
	}
}
