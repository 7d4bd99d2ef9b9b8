package login

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/lib/userfile"
)

// The directory of each login is also a Docker CLI configuration directory with one context:
//
//   - config.json has the token as an HTTP header, and the user's own settings.
//   - contexts/meta/SHA256(name)/meta.json has the daemon's address.
//   - contexts/tls/SHA256(name)/docker/ca.pem is the cluster's root certificate.

const configFile = "config.json"

// These are the names of an API client's TLS files, as Docker's client expects them.
const (
	CAFile   = "ca.pem"
	CertFile = "cert.pem"
	KeyFile  = "key.pem"
)

// DockerConfig returns the path of the user's Docker CLI configuration file.
func DockerConfig() (string, error) {
	dir, err := dockerDir()
	return filepath.Join(dir, configFile), err
}

// dockerDir returns the user's Docker CLI configuration directory.
func dockerDir() (string, error) {
	if dir := os.Getenv("DOCKER_CONFIG"); dir != "" {
		return dir, nil
	}
	home, err := os.UserHomeDir()
	if err != nil {
		return "", fmt.Errorf("find Docker's config.json: %w", err)
	}
	return filepath.Join(home, ".docker"), nil
}

// contextFile returns the path of a file that belongs to the login's Docker context.
func (l *Login) contextFile(kind string, path ...string) string {
	sum := sha256.Sum256([]byte(l.Name))
	return filepath.Join(slices.Concat([]string{l.Dir, "contexts", kind, hex.EncodeToString(sum[:])}, path)...)
}

// Trust stores the root certificate that the Docker CLI uses to verify the cluster.
func (l *Login) Trust(root []byte) error {
	return replaceFile(l.contextFile("tls", "docker", CAFile), root)
}

// writeDocker writes the login's Docker context and config.json, keeping any existing settings. The first
// time, it copies the settings from the user's own Docker configuration, so that the Docker CLI pulls images
// with the same credentials.
func (l *Login) writeDocker() error {
	meta, err := json.Marshal(map[string]any{
		"Name":      l.Name,
		"Metadata":  map[string]string{"Description": "written by shoal login"},
		"Endpoints": map[string]any{"docker": map[string]any{"Host": l.Host, "SkipTLSVerify": false}},
	})
	if err != nil {
		return err
	}
	if err := replaceFile(l.contextFile("meta", "meta.json"), meta); err != nil {
		return err
	}
	path := filepath.Join(l.Dir, configFile)
	config, err := readDockerConfig(path)
	if err != nil {
		return err
	}
	if config == nil {
		own, err := dockerDir()
		if err != nil {
			return err
		}
		if config, err = readDockerConfig(filepath.Join(own, configFile)); err != nil {
			return err
		}
		if config, err = withPlugins(config, filepath.Join(own, "cli-plugins")); err != nil {
			return err
		}
	}
	if err := l.applyToDockerConfig(config); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	data, err := json.MarshalIndent(config, "", "\t")
	if err != nil {
		return err
	}
	return replaceFile(path, data)
}

type dockerConfig map[string]json.RawMessage

// readDockerConfig reads a Docker CLI config.json. It returns nil if the file does not exist.
func readDockerConfig(path string) (dockerConfig, error) {
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err == nil {
		data, err = userfile.Text(path, data)
	}
	if err != nil {
		return nil, err
	}
	config := dockerConfig{}
	if len(strings.TrimSpace(string(data))) == 0 {
		return config, nil
	}
	if err := json.Unmarshal(data, &config); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return config, nil
}

// withPlugins adds the user's original CLI plugin directory to a Docker configuration. Otherwise the Docker
// CLI would look for plugins in the new configuration directory and miss them.
func withPlugins(config dockerConfig, dir string) (dockerConfig, error) {
	if config == nil {
		config = dockerConfig{}
	}
	if _, err := os.Stat(dir); err != nil {
		return config, nil
	}
	var dirs []string
	if raw := config["cliPluginsExtraDirs"]; raw != nil {
		if err := json.Unmarshal(raw, &dirs); err != nil {
			return nil, fmt.Errorf("cliPluginsExtraDirs in docker's %s: %w", configFile, err)
		}
	}
	if slices.Contains(dirs, dir) {
		return config, nil
	}
	raw, err := json.Marshal(append(dirs, dir))
	config["cliPluginsExtraDirs"] = raw
	return config, err
}

// applyToDockerConfig writes the login's context name and token into a Docker CLI configuration.
func (l *Login) applyToDockerConfig(config dockerConfig) error {
	headers := map[string]string{}
	if raw := config["HttpHeaders"]; raw != nil {
		if err := json.Unmarshal(raw, &headers); err != nil {
			return fmt.Errorf("HttpHeaders: %w", err)
		}
	}
	delete(headers, "Authorization")
	if !l.Token.IsZero() {
		headers["Authorization"] = "Bearer " + l.Token.Reveal()
	}
	for key, value := range map[string]any{"HttpHeaders": headers, "currentContext": l.Name} {
		raw, err := json.Marshal(value)
		if err != nil {
			return err
		}
		config[key] = raw
	}
	return nil
}
