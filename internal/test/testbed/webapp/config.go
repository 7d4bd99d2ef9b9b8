package webapp

import (
	"fmt"
	"strconv"
	"time"
)

// Config defines the behavior of the test server. All of it is set through environment variables, so that
// `service create --env` and `service update --env-add` can change it.
type Config struct {
	Port     int // TCP (HTTP) and UDP (echo)
	Task     string
	Hostname string
	Version  string

	Slow         time.Duration // delay of every answer
	IPv4Only     bool          // listen on 0.0.0.0 instead of both IP versions
	StartDelay   time.Duration // delay before the server listens
	StopDelay    time.Duration // after SIGTERM, keep serving this long, then drain
	CrashAfter   time.Duration // exit with 1 after this time; 0 for never
	HealthyAfter time.Duration // /health returns 503 until this time has passed
	Sick         bool          // /health returns 503 until /health/ok is requested
	IgnoreTerm   bool          // ignore SIGTERM, so that only SIGKILL stops the server
	// Status is the HTTP status with which the server answers instead of a report (STATUS), or 0.
	Status int
}

// FromEnv reads the configuration from the environment; getenv is usually
// os.Getenv.
func FromEnv(getenv func(string) string, hostname string) (Config, error) {
	cfg := Config{
		Port:       80,
		Task:       getenv("TASK"),
		Hostname:   hostname,
		Version:    getenv("VERSION"),
		Sick:       getenv("HEALTH") == "fail",
		IPv4Only:   getenv("IPV4_ONLY") != "",
		IgnoreTerm: getenv("IGNORE_TERM") != "",
	}
	if cfg.Task == "" {
		cfg.Task = hostname
	}
	if s := getenv("PORT"); s != "" {
		n, err := strconv.ParseUint(s, 10, 16)
		if err != nil {
			return Config{}, fmt.Errorf("PORT: %w", err)
		}
		cfg.Port = int(n)
	}
	if s := getenv("STATUS"); s != "" {
		n, err := strconv.Atoi(s)
		if err != nil {
			return Config{}, fmt.Errorf("STATUS: %w", err)
		}
		cfg.Status = n
	}
	for key, into := range map[string]*time.Duration{
		"SLOW":          &cfg.Slow,
		"START_DELAY":   &cfg.StartDelay,
		"STOP_DELAY":    &cfg.StopDelay,
		"CRASH_AFTER":   &cfg.CrashAfter,
		"HEALTHY_AFTER": &cfg.HealthyAfter,
	} {
		s := getenv(key)
		if s == "" {
			continue
		}
		d, err := time.ParseDuration(s)
		if err != nil {
			return Config{}, fmt.Errorf("%s: %w", key, err)
		}
		*into = d
	}
	return cfg, nil
}
