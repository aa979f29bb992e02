package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"

	"supd/supervisor/api"
	"supd/supervisor/keeper"
	"supd/supervisor/node/images"
	"supd/supervisor/spec"
)

// maxUnpackOutput bounds the message of a failed unpacking.
const maxUnpackOutput = 2 << 10

// unpacker has the keeper run Options.UnpackCommand, which needs capabilities that supd lacks.
func (a *Agent) unpacker(namespace string) images.Unpacker {
	return func(ctx context.Context, input io.Reader) error {
		if len(a.opts.UnpackCommand) == 0 {
			return errors.New("this program embeds supd without the command that unpacks images")
		}
		s := &Session{release: func() {}}
		defer s.Close()
		theirs, err := s.files(api.ExecOptions{Stdin: true})
		if err == nil {
			s.open, err = a.startUnpacking(ctx, namespace, theirs)
		}
		closeFiles(theirs)
		if err != nil {
			return err
		}
		defer context.AfterFunc(ctx, s.Hangup)()

		var streams sync.WaitGroup
		var output []byte
		streams.Go(func() {
			_, _ = io.Copy(s.Stdin, input) // the command fails if its input is incomplete, and the caller knows why
			s.Stdin.Close()
		})
		streams.Go(func() { output, _ = io.ReadAll(io.LimitReader(s.Stderr, maxUnpackOutput)) })
		res, err := s.open.Wait()
		if err != nil { // the command may have outlived its keeper
			s.Close()
		}
		streams.Wait()

		switch {
		case err != nil:
			return cmp.Or(context.Cause(ctx), err)
		case res.Code != 0:
			return errors.New(cmp.Or(res.Message, strings.TrimSpace(string(output)), "unpacking was interrupted by signal "+res.Signal))
		}
		return nil
	}
}

func (a *Agent) startUnpacking(ctx context.Context, namespace string, files []*os.File) (*keeper.OpenSession, error) {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	if info, err := a.opts.Keeper.Hello(ctx); err != nil {
		return nil, err
	} else if info.Protocol < keeper.ImageProtocol {
		return nil, fmt.Errorf("the keeper is too old to run images. To upgrade it without restarting members, run: supctl node upgrade-keeper %s", a.opts.Node)
	}

	tool := keeper.Tool{Member: namespace + "/image", Name: "unpack", Background: true, Exec: keeper.Exec{
		Argv: a.opts.UnpackCommand, Umask: 0o022, NoNewPrivs: true, SetCapabilities: true, Capabilities: images.UnpackCapabilities(),
	}}
	return a.opts.Keeper.RunTool(ctx, tool, files...)
}

// login returns the content of a pull secret, or nil if it has none.
func (a *Agent) login(ctx context.Context, namespace, secret string) ([]byte, error) {
	if a.opts.Views.View().Secret(namespace, secret) == nil {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	values, err := a.opts.FetchSecret(ctx, namespace, secret)
	return values[spec.RegistryKey].Value, err
}
