package client

import (
	"context"
	"net/http"

	"supd/supervisor/spec"
)

const accountsPath = "/v1/accounts"

// CreateAccount creates an account. It does not retry if the outcome is unknown. In that case the account may exist
// although its credentials were lost, so revoke it and try again.
func (c *Client) CreateAccount(ctx context.Context, name string, in AccountRequest, o WriteOptions) (Credentials, error) {
	var out Credentials
	_, err := c.write(ctx, call{method: http.MethodPut, path: accountsPath + "/" + seg(name), body: in}, o, &out)
	return out, err
}

// RevokeAccount deletes an account. Its token or certificate is rejected from then on.
func (c *Client) RevokeAccount(ctx context.Context, name string, o WriteOptions) error {
	_, err := c.write(ctx, call{method: http.MethodDelete, path: accountsPath + "/" + seg(name)}, o, nil)
	return err
}

// Accounts lists the accounts by name.
func (c *Client) Accounts(ctx context.Context) (spec.List[spec.Account], error) {
	return getJSON[spec.List[spec.Account]](ctx, c, accountsPath, nil)
}

// Whoami returns this client's identity and permissions.
func (c *Client) Whoami(ctx context.Context) (Whoami, error) {
	return getJSON[Whoami](ctx, c, "/v1/whoami", nil)
}
