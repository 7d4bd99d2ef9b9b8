package registry

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os/exec"
	"strings"
	"time"

	"github.com/distribution/reference"
	"github.com/docker/docker/api/types/registry"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/login"
)

// dockerHub is the key of Docker Hub's credentials in Docker's config.json.
const dockerHub = "https://index.docker.io/v1/"

// helperTimeout limits how long a Docker credential helper may run. The helper may have to wait for the user
// to unlock a key store.
const helperTimeout = 30 * time.Second

// credentials is the part of Docker's config.json that holds registry logins.
type credentials struct {
	Auths       map[string]registry.AuthConfig `json:"auths"`
	CredsStore  string                         `json:"credsStore"`
	CredHelpers map[string]string              `json:"credHelpers"`
}

// Auth returns the value of the X-Registry-Auth header, with the credentials that "docker login" stored for
// the image's registry. If the user is not logged in, Auth returns a header with empty credentials rather
// than an error.
func Auth(ctx context.Context, image string) (string, error) {
	named, err := reference.ParseNormalizedNamed(image)
	if err != nil {
		return "", fmt.Errorf("image %q: %w", image, err)
	}
	auth, err := loginFor(ctx, reference.Domain(named))
	if err != nil {
		return "", err
	}
	return registry.EncodeAuthConfig(auth)
}

// MayHaveLogins reports whether Docker's config.json has credentials or names a credential helper. It is also true if
// the file cannot be read, so that Auth reports the reason.
func MayHaveLogins() bool {
	config, err := readCredentials()
	return err != nil || len(config.Auths) > 0 || config.CredsStore != "" || len(config.CredHelpers) > 0
}

// loginFor returns the credentials that "docker login" stored for a registry. The credentials are empty if
// the user is not logged in.
func loginFor(ctx context.Context, host string) (registry.AuthConfig, error) {
	config, err := readCredentials()
	if err != nil {
		return registry.AuthConfig{}, err
	}
	if host == "docker.io" {
		host = dockerHub
	}
	auth, err := config.lookup(ctx, host)
	if err != nil {
		return auth, fmt.Errorf("credentials for %s: %w", host, err)
	}
	return auth, nil
}

func readCredentials() (credentials, error) {
	var c credentials
	path, err := login.DockerConfig()
	if err != nil {
		return c, err
	}
	data, err := command.ReadText(path)
	if errors.Is(err, fs.ErrNotExist) {
		return c, nil
	}
	if err != nil {
		return c, err
	}
	if err := json.Unmarshal(data, &c); err != nil {
		return c, fmt.Errorf("%s: %w", path, err)
	}
	return c, nil
}

func (c credentials) lookup(ctx context.Context, host string) (registry.AuthConfig, error) {
	helper := c.CredsStore
	if named := c.CredHelpers[host]; named != "" {
		helper = named
	}
	if helper != "" {
		return askHelper(ctx, helper, host)
	}
	for name, auth := range c.Auths {
		if name == host || hostOf(name) == host {
			auth.ServerAddress = name
			return decodeAuth(auth)
		}
	}
	return registry.AuthConfig{}, nil
}

// hostOf returns the host of a registry that may be written as a URL.
func hostOf(name string) string {
	_, rest, ok := strings.Cut(name, "://")
	if !ok {
		rest = name
	}
	host, _, _ := strings.Cut(rest, "/")
	return host
}

// decodeAuth extracts the user name and password from the "auth" field, where Docker's config.json stores
// them as base64-encoded user:password.
func decodeAuth(auth registry.AuthConfig) (registry.AuthConfig, error) {
	if auth.Auth == "" {
		return auth, nil
	}
	plain, err := base64.StdEncoding.DecodeString(auth.Auth)
	if err != nil {
		return auth, fmt.Errorf("decode the auth field of Docker's config.json: %w", err)
	}
	user, password, ok := strings.Cut(string(plain), ":")
	if !ok {
		return auth, errors.New("the auth field of Docker's config.json is not in the form user:password")
	}
	auth.Username, auth.Password, auth.Auth = user, strings.TrimRight(password, "\x00"), ""
	return auth, nil
}

// askHelper runs docker-credential-NAME get, which reads the registry from stdin and prints JSON.
func askHelper(ctx context.Context, name, host string) (registry.AuthConfig, error) {
	ctx, cancel := context.WithTimeout(ctx, helperTimeout)
	defer cancel()
	var stdout, stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, "docker-credential-"+name, "get")
	cmd.Stdin, cmd.Stdout, cmd.Stderr = strings.NewReader(host), &stdout, &stderr
	if err := cmd.Run(); err != nil {
		said := strings.TrimSpace(stdout.String() + stderr.String())
		if strings.Contains(said, "credentials not found") {
			return registry.AuthConfig{}, nil
		}
		return registry.AuthConfig{}, fmt.Errorf("docker-credential-%s: %w: %s", name, err, said)
	}
	var answer struct{ Username, Secret string }
	if err := json.Unmarshal(stdout.Bytes(), &answer); err != nil {
		return registry.AuthConfig{}, fmt.Errorf("docker-credential-%s: %w", name, err)
	}
	auth := registry.AuthConfig{Username: answer.Username, Password: answer.Secret, ServerAddress: host}
	if answer.Username == "<token>" {
		auth = registry.AuthConfig{IdentityToken: answer.Secret, ServerAddress: host}
	}
	return auth, nil
}
