package keeper

import (
	"context"
	"os"

	"supd/supervisor/keeper/proc"
)

// DirUser is a process that uses a directory.
type DirUser = proc.DirUser

// DirUsers returns one user for each of the directories that a process other than the caller and the keeper uses. The
// keeper searches, because supd's sandbox cannot inspect other users' processes. The keeper of 0.3.0 returns ErrInvalid.
func (c *Client) DirUsers(ctx context.Context, dirs []string) (map[string]DirUser, error) {
	r, err := c.call(ctx, &Request{Op: "dir-users", Dirs: dirs, Caller: os.Getpid()})
	if err != nil {
		return nil, err
	}
	return r.Users, nil
}
