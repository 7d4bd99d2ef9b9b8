package spec

import (
	"fmt"
	"net"
	"os"
	"strconv"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/lib/bounded"
	"github.com/shoal-cluster/shoal/cluster/lib/userfile"
)

// ParseHost parses --host: name:address, or name=address, which is easier to read with IPv6 addresses.
func ParseHost(value string) (string, error) {
	name, ip, ok := strings.Cut(value, "=")
	if !ok {
		name, ip, ok = strings.Cut(value, ":")
	}
	if !ok || name == "" {
		return "", fmt.Errorf("bad format for add-host: %q", value)
	}
	ip = strings.TrimSuffix(strings.TrimPrefix(ip, "["), "]")
	if ip != "host-gateway" && net.ParseIP(ip) == nil {
		return "", fmt.Errorf("invalid IP address in add-host: %q", ip)
	}
	return name + ":" + ip, nil
}

// ParseIP parses --dns.
func ParseIP(value string) (string, error) {
	ip := net.ParseIP(strings.TrimSpace(value))
	if ip == nil {
		return "", fmt.Errorf("IP address is not correctly formatted: %s", value)
	}
	return ip.String(), nil
}

// ParseSearch parses --dns-search. The value "." means no search domain.
func ParseSearch(value string) (string, error) {
	value = strings.TrimSpace(value)
	if value == "." {
		return value, nil
	}
	for _, label := range strings.Split(strings.TrimSuffix(value, "."), ".") {
		if label == "" || strings.ContainsFunc(label, func(r rune) bool {
			return r != '-' && r != '_' && (r < '0' || r > '9') && (r < 'a' || r > 'z') && (r < 'A' || r > 'Z')
		}) {
			return "", fmt.Errorf("%s is not a valid domain", value)
		}
	}
	return value, nil
}

// ParseEnv parses --env: KEY=value, or KEY, which takes its value from the client's environment.
func ParseEnv(value string) (string, error) {
	key, _, given := strings.Cut(value, "=")
	if key == "" {
		return "", fmt.Errorf("invalid environment variable: %s", value)
	}
	if !given {
		if v, ok := os.LookupEnv(key); ok {
			return key + "=" + v, nil
		}
	}
	return value, nil
}

// ParseLabel parses --label: key, or key=value.
func ParseLabel(value string) (string, error) {
	if key, _, _ := strings.Cut(value, "="); key == "" {
		return "", fmt.Errorf("invalid label '%s': empty name", value)
	}
	return value, nil
}

// ReadEnvFile reads a file of KEY=value lines. A line with only a KEY takes its value from the client's
// environment, and is ignored if the variable is not set there.
func ReadEnvFile(path string) ([]string, error) {
	data, err := bounded.ReadFile(path, bounded.MaxFile)
	if err != nil {
		return nil, err
	}
	if data, err = userfile.Text(path, data); err != nil {
		return nil, err
	}
	env, err := readEnv(string(data))
	if err != nil {
		return nil, fmt.Errorf("invalid env file (%s): %w", path, err)
	}
	return env, nil
}

// maxEnvLine is the length of the longest variable, including its name, with which Linux starts a program.
const maxEnvLine = 128<<10 - 1

func readEnv(text string) ([]string, error) {
	var env []string
	for i, line := range strings.Split(text, "\n") {
		line = strings.TrimLeft(strings.TrimSuffix(line, "\r"), " \t")
		if line == "" || line[0] == '#' {
			continue
		}
		key, _, given := strings.Cut(line, "=")
		switch {
		case len(line) > maxEnvLine:
			return nil, fmt.Errorf("line %d is too long: it has %d bytes, and a variable can have %d: use a secret or config instead",
				i+1, len(line), maxEnvLine)
		case key == "":
			return nil, fmt.Errorf("no variable name on line '%s'", line)
		case strings.ContainsAny(key, " \t"):
			return nil, fmt.Errorf("variable '%s' contains whitespaces", key)
		case given:
			env = append(env, line)
		default:
			if value, ok := os.LookupEnv(line); ok {
				env = append(env, line+"="+value)
			}
		}
	}
	return env, nil
}

// pairs converts key=value strings to a map. A key without "=" gets an empty value.
func pairs(list []string) map[string]string {
	m := make(map[string]string, len(list))
	for _, item := range list {
		key, value, _ := strings.Cut(item, "=")
		m[key] = value
	}
	return m
}

// byKey removes duplicate keys from a list of key=value strings. Each key keeps its last value, at the
// position where the key first appeared.
func byKey(list []string) []string {
	at := map[string]int{}
	var out []string
	for _, item := range list {
		key, _, _ := strings.Cut(item, "=")
		if i, ok := at[key]; ok {
			out[i] = item
			continue
		}
		at[key] = len(out)
		out = append(out, item)
	}
	return out
}

// hostsFile converts "name:address" to "address name". This is the /etc/hosts format, which service specs use.
func hostsFile(list []string) []string {
	var out []string
	for _, item := range list {
		if name, ip, ok := strings.Cut(item, ":"); ok {
			out = append(out, ip+" "+name)
		}
	}
	return out
}

func parseUserPort(value string) (port uint64, proto string, err error) {
	number, proto, given := strings.Cut(value, "/")
	if !given {
		proto = "tcp"
	}
	port, err = strconv.ParseUint(number, 10, 16)
	return port, proto, err
}
