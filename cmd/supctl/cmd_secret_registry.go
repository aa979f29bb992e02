package main

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"io"
	"maps"
	"strings"

	"github.com/spf13/cobra"

	"supd/supervisor/spec"
	"supd/supervisor/sys/filetext"
)

// registryLogin holds the flags of create secret docker-registry.
type registryLogin struct {
	server, user, password, file string
	passwordStdin                bool
}

func (a *app) registrySecretCommand() *cobra.Command {
	var login registryLogin
	cmd := &cobra.Command{
		Use:   "docker-registry NAME",
		Short: "Create a secret with credentials for a registry",
		Long: `Create a secret that a set can list in imagePullSecrets. Specify a user name and a password, or
the config.json that docker login has written. supd never runs credential helpers. Your shell's
history and process listings can show --docker-password, so prefer --docker-password-stdin.

Exit status: 0 success, 2 usage error, 4 the secret exists or the request was refused, 5 no leader.`,
		Example: `  supctl create secret docker-registry pull --docker-server registry.example.com --docker-username deploy --docker-password-stdin
  supctl create secret docker-registry pull --from-file ~/.docker/config.json`,
		Args:        oneSecretName,
		Annotations: map[string]string{writes: "yes"},
	}
	f := cmd.Flags()
	f.StringVar(&login.server, "docker-server", "docker.io", "host of the registry")
	f.StringVar(&login.user, "docker-username", "", "user name")
	f.StringVar(&login.password, "docker-password", "", "password or access token")
	f.BoolVar(&login.passwordStdin, "docker-password-stdin", false, "read the password from standard input")
	f.StringVar(&login.file, "from-file", "", "read the credentials from a `FILE` in the format of Docker's config.json")
	f.String("docker-email", "", "")
	cmd.Flag("docker-email").Hidden = true // kubectl accepts it, and no registry uses it

	cmd.RunE = a.do(func(cmd *cobra.Command, args []string) error {
		config, err := login.config(a.stdin)
		if err != nil {
			return err
		}
		return a.createSecret(cmd.Context(), args[0], map[string][]byte{spec.RegistryKey: config})
	})
	return cmd
}

// dockerConfig is the part of Docker's config.json that holds credentials.
type dockerConfig struct {
	Auths map[string]map[string]string `json:"auths"`
}

// config returns the value of the secret.
func (l registryLogin) config(stdin io.Reader) ([]byte, error) {
	if l.file != "" {
		if l.user != "" || l.password != "" || l.passwordStdin {
			return nil, usagef("--from-file cannot be combined with a user name or a password")
		}
		return readDockerConfig(strings.TrimPrefix(l.file, spec.RegistryKey+"="))
	}

	if l.passwordStdin {
		text, err := io.ReadAll(io.LimitReader(stdin, 64<<10))
		if err != nil {
			return nil, usagef("cannot read the password: %v", err)
		}
		l.password = strings.TrimRight(string(text), "\r\n")
	}
	if l.user == "" || l.password == "" {
		return nil, usagef("credentials are required: specify --docker-username and --docker-password-stdin, or --from-file")
	}
	auth := base64.StdEncoding.EncodeToString([]byte(l.user + ":" + l.password))
	return json.Marshal(dockerConfig{Auths: map[string]map[string]string{l.server: {"auth": auth}}})
}

func readDockerConfig(file string) ([]byte, error) {
	text, err := filetext.Read(file)
	if err != nil {
		return nil, usagef("cannot read the credentials: %v", err)
	}
	text = bytes.TrimPrefix(text, []byte("\ufeff")) // editors on Windows write a byte-order mark

	var config dockerConfig
	if json.Unmarshal(text, &config) != nil { // the error could quote a credential
		return nil, usagef("%s is not in the format of Docker's config.json", file)
	}
	maps.DeleteFunc(config.Auths, func(_ string, entry map[string]string) bool { return len(entry) == 0 })
	if len(config.Auths) == 0 {
		return nil, usagef("%s contains no credentials, probably because Docker keeps them in a credential helper. "+
			"Specify --docker-username and --docker-password-stdin instead", file)
	}
	return json.Marshal(config)
}
