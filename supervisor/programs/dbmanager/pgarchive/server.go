package pgarchive

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"supd/supervisor/programs/dbmanager/archive"
	"supd/supervisor/programs/dbmanager/catalog"
	"supd/supervisor/programs/dbmanager/manager"
	"supd/supervisor/programs/dbmanager/postgres"
)

// server is the temporary server that replays the WAL. It ignores the backup's configuration, which was written for
// another host, and it neither listens on the network, nor archives, nor runs background workers.
type server struct {
	postgres.Tools
	call *archive.Call
	// sockets holds the server's socket, and the two pipes through which its restore_command asks for files.
	sockets           string
	requests, answers *os.File

	cmd    *exec.Cmd
	exited chan struct{}
	// The goroutine that copies the log sets these fields before it closes exited.
	exit          error
	fatal         string
	beganRecovery bool
	reader        sync.WaitGroup
}

const temporaryPort = 5432

func newServer(call *archive.Call, tools postgres.Tools) (s *server, err error) {
	s = &server{Tools: tools, call: call}
	if s.sockets, err = os.MkdirTemp(call.RunDir, "replay"); err != nil {
		return nil, err
	}
	if s.requests, err = openPipe(filepath.Join(s.sockets, "requests")); err == nil {
		s.answers, err = openPipe(filepath.Join(s.sockets, "answers"))
	}
	if err == nil {
		err = os.WriteFile(filepath.Join(s.sockets, "hba.conf"), []byte("local all all trust\n"), 0o600)
	}
	if err != nil {
		return nil, errors.Join(err, s.close())
	}
	return s, nil
}

func openPipe(path string) (*os.File, error) {
	if err := syscall.Mkfifo(path, 0o600); err != nil {
		return nil, fmt.Errorf("cannot create the pipe %s: %w", path, err)
	}
	return os.OpenFile(path, os.O_RDWR, 0)
}

// arguments returns those of the server. timeline is a value of recovery_target_timeline.
func (s *server) arguments(ctx context.Context, version int, timeline, libraries string) ([]string, error) {
	limits, err := s.Control(ctx, "max_locks_per_xact setting", "max_prepared_xacts setting")
	if err != nil {
		return nil, err
	}
	prepared, err := strconv.Atoi(limits[1])
	if err != nil {
		return nil, err
	}
	origins := "max_replication_slots=10000" // each subscription has an origin, and too low a limit prevents the start
	if version >= 18 {
		origins = "max_active_replication_origins=10000"
	}

	args := []string{"-D", s.Data}
	for _, setting := range []string{
		"config_file=/dev/null", "data_directory=" + s.Data, "hba_file=" + s.sockets + "/hba.conf", "ident_file=/dev/null",
		"listen_addresses=", "unix_socket_directories=" + s.sockets, fmt.Sprint("port=", temporaryPort), "ssl=off", "external_pid_file=",
		"lc_messages=C", "logging_collector=off", "log_destination=stderr", "shared_buffers=128MB", "huge_pages=off",
		"shared_preload_libraries=" + libraries, "max_worker_processes=0", "max_logical_replication_workers=0", "autovacuum=off",
		"archive_mode=off", "synchronous_standby_names=", "primary_conninfo=", "hot_standby=off", "wal_level=logical", "fsync=off",
		"max_locks_per_transaction=" + limits[0], fmt.Sprint("max_prepared_transactions=", prepared+100), origins,
		"track_commit_timestamp=on", "recovery_target_timeline=" + timeline,
		fmt.Sprintf("restore_command=echo %%f %%p >%s && read status <%s && exit $status; exit 255", s.requests.Name(), s.answers.Name()),
	} {
		args = append(args, "-c", setting)
	}
	return args, nil
}

func (s *server) start(args []string) error {
	s.cmd = s.Command(context.Background(), "postgres", args...) // close ends it, together with its children
	s.cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGQUIT}
	log, err := s.cmd.StderrPipe()
	if err != nil {
		return err
	}
	if err := s.cmd.Start(); err != nil {
		return fmt.Errorf("cannot start the temporary server: %w", err)
	}

	s.exited, s.fatal = make(chan struct{}), ""
	go func() {
		defer close(s.exited)
		s.copyLog(log)
		s.exit = s.cmd.Wait()
	}()
	return nil
}

var (
	fatalLine = regexp.MustCompile(`(?:FATAL|PANIC): +(.*)`)
	// couldNot is the part of a message that quotes no data.
	couldNot = regexp.MustCompile(`^could not [a-z ]*`)
)

func (s *server) copyLog(log io.Reader) {
	lines := bufio.NewReader(log)
	for {
		line, err := lines.ReadString('\n')
		if !strings.Contains(line, "restored log file") {
			fmt.Fprint(s.call.Stderr, line)
		}
		s.beganRecovery = s.beganRecovery || strings.Contains(line, "database system was")
		if match := fatalLine.FindStringSubmatch(line); match != nil && s.fatal == "" {
			s.fatal = match[1]
			if harmless := couldNot.FindString(s.fatal); harmless != "" {
				s.fatal = strings.TrimSpace(harmless)
			}
		}
		if err != nil {
			return
		}
	}
}

// errServerExited is the error of a replay that the server has ended.
var errServerExited = errors.New("cannot replay the WAL")

// listen returns the server's requests. It must be called once, and close ends it.
func (s *server) listen(ctx context.Context) <-chan string {
	requests := make(chan string)
	s.reader.Go(func() {
		for lines := bufio.NewScanner(s.requests); lines.Scan(); {
			select {
			case requests <- lines.Text():
			case <-ctx.Done():
				return
			}
		}
	})
	return requests
}

// replay serves requests until the server has finished its recovery. Each fetch has its own deadline.
func (s *server) replay(ctx context.Context, requests <-chan string, f *feed) error {
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()

	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-s.exited:
			return fmt.Errorf("%w: %s", errServerExited, s.fatal)
		case request := <-requests:
			if err := s.answer(ctx, request, f); err != nil {
				return err
			}
		case <-tick.C:
			lock, _ := postgres.ReadLockFile(s.Data) // the server may not have written it yet
			if lock.Status == "ready" && !manager.Exists(filepath.Join(s.Data, "recovery.signal")) {
				return nil
			}
		}
	}
}

// answer leaves the server waiting after an error, because it would take most statuses for the end of the archive.
func (s *server) answer(ctx context.Context, request string, f *feed) error {
	name, path, _ := strings.Cut(request, " ")
	found, err := f.serve(ctx, name, filepath.Join(s.Data, path))
	if err != nil {
		return err
	}

	status := "1\n"
	if found {
		status = "0\n"
	}
	_, err = s.answers.WriteString(status)
	return err
}

// end returns the position at which the replay has ended. The server's new timeline begins there.
func (s *server) end(segmentSize uint64) (catalog.LSN, error) {
	entries, err := os.ReadDir(filepath.Join(s.Data, "pg_wal"))
	if err != nil {
		return 0, err
	}
	for _, entry := range slices.Backward(entries) {
		if !strings.HasSuffix(entry.Name(), ".history") {
			continue
		}
		text, err := os.ReadFile(filepath.Join(s.Data, "pg_wal", entry.Name()))
		if err != nil {
			return 0, err
		}
		if history, err := catalog.ParseHistory(0, segmentSize, string(text)); err == nil && len(history.Forks) > 0 {
			return history.Forks[len(history.Forks)-1].At, nil
		}
		break
	}
	return 0, errors.New("the temporary server has not recorded where the replay ended")
}

// stop shuts the server down cleanly.
func (s *server) stop(ctx context.Context) error {
	if err := s.cmd.Process.Signal(syscall.SIGINT); err != nil {
		return fmt.Errorf("cannot stop the temporary server: %w", err)
	}
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-s.exited:
	}
	if s.exit != nil {
		return fmt.Errorf("the temporary server has failed to shut down: %w", s.exit)
	}
	return nil
}

// close ends a server that is still running. The context of listen must have ended.
func (s *server) close() (err error) {
	if s.exited != nil {
		if err = s.cmd.Process.Signal(syscall.SIGQUIT); err == nil || errors.Is(err, os.ErrProcessDone) {
			err = nil
			<-s.exited
		}
	}
	for _, pipe := range []*os.File{s.requests, s.answers} {
		if pipe != nil {
			pipe.Close()
		}
	}
	s.reader.Wait()
	return errors.Join(err, os.RemoveAll(s.sockets))
}
