package daemon

import (
	"context"
	"time"

	"supd/supervisor/api"
	"supd/supervisor/client"
	"supd/supervisor/sys/sdnotify"
)

// watchdog pings systemd four times in each watchdog period, provided that the API answers a read. It ends with ctx.
func (d *Daemon) watchdog(ctx context.Context) error {
	every := sdnotify.FromEnv().Watchdog / 4
	if every == 0 {
		return nil
	}

	c, err := client.New("unix://"+d.opts.Config.Socket, client.Options{})
	if err != nil {
		return err
	}
	defer c.Close()

	tick := time.NewTicker(every)
	defer tick.Stop()
	for {
		err := d.pingWatchdog(ctx, c, 2*every)
		if ctx.Err() != nil {
			return nil
		}
		if err != nil {
			d.log.Error("failed to ping the systemd watchdog", "err", err)
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
		}
	}
}

func (d *Daemon) pingWatchdog(ctx context.Context, c *client.Client, within time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	if _, _, err := c.ListRaw(ctx, api.Programs, client.ReadOptions{}); err != nil {
		return err
	}
	return sdnotify.FromEnv().Send("WATCHDOG=1")
}
