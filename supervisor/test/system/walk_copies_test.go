package system

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"supd/supervisor/client"
	"supd/supervisor/spec"
	"supd/supervisor/test/waittest"
)

// copyAcross copies the directory of a running member before or after the step's failure, and then starts the member on that copy.
func (w *walk) copyAcross(s walkStep, pick int) error {
	host := w.world.(*walkHosts)
	candidates := w.users.volumes(1, func(v *spec.Volume) bool {
		hasOwnDisk := v.Status.Path == host.disks[s.node]
		return v.Status.Phase == spec.VolumeBound && v.Spec.Node == host.name(s.node) && !hasOwnDisk
	})
	if len(candidates) == 0 {
		return w.step(s)
	}
	vol := candidates[pick/2%len(candidates)]
	onHost := func(script string) error { return host.sh(s.node, script, filepath.Dir(vol.Status.Path)) }
	takeCopy := func() error { // a temporary file can vanish under cp
		return waittest.Retry(waittest.Patience, func() error { return onHost(`rm -rf /walk/older; cp -a "$1" /walk/older`) })
	}

	if err := errors.Join(takeCopy(), w.step(s), w.heal()); err != nil {
		return err
	}
	if pick%2 == 1 {
		if err := takeCopy(); err != nil {
			return err
		}
	}
	if err := w.startOnOlderCopy(vol.Status.Member, onHost); err != nil {
		return err
	}
	return w.heal()
}

// startOnOlderCopy expects a refusal. The member must then accept a copy that was taken after its stop.
func (w *walk) startOnOlderCopy(member string, onHost func(script string) error) error {
	if err := w.insist("stop", member); err != nil {
		return err
	}
	w.swapping.Lock()
	defer w.swapping.Unlock()
	if err := errors.Join(onHost(`mv "$1" /walk/original; mv /walk/older "$1"`), w.insist("start", member, "--wait=false")); err != nil {
		return err
	}
	if isRefused, err := w.awaitStart(member); err != nil {
		return err
	} else if !isRefused {
		return fmt.Errorf("older copy is used: %s runs on a directory that has missed its last rows", member)
	}

	const putBack = `rm -r "$1"; cp -a /walk/original "$1"; rm -r /walk/original`
	if err := errors.Join(w.insist("stop", member), onHost(putBack), w.insist("start", member, "--wait=false")); err != nil {
		return err
	}
	if isRefused, err := w.awaitStart(member); err != nil {
		return err
	} else if isRefused {
		return fmt.Errorf("false refusal: %s does not start on a copy that was taken after its stop", member)
	}
	return nil
}

// awaitStart waits until a member is ready, or its directory is refused as outdated.
func (w *walk) awaitStart(member string) (isRefused bool, err error) {
	err = waittest.Retry(walkHeal, func() error {
		m, err := w.member(member)
		if err != nil {
			return err
		}
		if isRefused = m.Status.Reason == spec.ReasonVolumeOutdated; !isRefused && !m.Status.Ready {
			return fmt.Errorf("%s is %s (%s)", member, m.Status.Phase, m.Status.Message)
		}
		return nil
	})
	return isRefused, err
}

// checkRefusals reports the volumes that count as outdated although the walk has not replaced them.
func (w *walk) checkRefusals() {
	if !w.swapping.TryRLock() {
		return
	}
	defer w.swapping.RUnlock()

	_ = w.ask(1, func(ctx context.Context, api *client.Client) error { // a refusal lasts until the node answers again
		ctx, cancel := context.WithTimeout(ctx, time.Second) // the other checks must not wait for an election
		defer cancel()
		volumes, _, err := client.List[spec.Volume](ctx, api, client.Volumes, client.ReadOptions{Consistent: true})
		for _, v := range volumes {
			if v.Status.Reason == spec.ReasonVolumeOutdated {
				w.fail("false refusal: volume %s: %s", v.Metadata.Name, v.Status.Message)
			}
		}
		return err
	})
}
