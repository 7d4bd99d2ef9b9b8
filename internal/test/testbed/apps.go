package testbed

import (
	"context"
	_ "embed"
)

//go:embed apps.sh
var appsScript string

// appPackages lists the software that only the complete run of the Compose projects needs. Fetch leaves it out.
var appPackages = []string{
	"php-fpm", "php-mysql", "mariadb-server", "python3-psycopg2", "haproxy", "mosquitto", "prometheus", "prometheus-node-exporter",
	"mosquitto-clients", "curl", "dash", "busybox-static",
}

// appImages holds the default commands and settings of the images that Apps.Import creates. They follow the images with
// the same names in the public registry.
var appImages = map[string][]string{
	"127.0.0.1:9/php":           {`CMD ["php-fpm","--nodaemonize","--fpm-config","/etc/php-fpm.conf"]`, "EXPOSE 9000/tcp"},
	"127.0.0.1:9/mariadb":       {`CMD ["mariadb-entrypoint"]`, "EXPOSE 3306/tcp", "VOLUME /var/lib/mysql"},
	"127.0.0.1:9/python":        {`CMD ["python3"]`},
	"127.0.0.1:9/haproxy":       {`CMD ["haproxy","-W","-db","-f","/usr/local/etc/haproxy/haproxy.cfg"]`},
	"127.0.0.1:9/mosquitto":     {`CMD ["mosquitto","-c","/mosquitto/config/mosquitto.conf"]`, "EXPOSE 1883/tcp", "VOLUME /mosquitto/data"},
	"127.0.0.1:9/prometheus":    {`ENTRYPOINT ["prometheus"]`, "EXPOSE 9090/tcp", "USER nobody", "VOLUME /prometheus"},
	"127.0.0.1:9/node-exporter": {`ENTRYPOINT ["prometheus-node-exporter"]`, "EXPOSE 9100/tcp", "USER nobody"},
}

// Apps is a file system with PHP, MariaDB, Python, HAProxy, Mosquitto and Prometheus.
type Apps struct{ Debian }

// MakeApps downloads and unpacks the packages of Apps. The result is cached for the next test.
func MakeApps(ctx context.Context) (Apps, error) {
	debian, err := unpack(ctx, appsScript, appPackages)
	return Apps{debian}, err
}

// Import adds an image for each of the programs to a host's Docker engine.
func (a Apps) Import(ctx context.Context, h *Host) error {
	return a.importImages(ctx, h, "127.0.0.1:9/apps", appImages)
}
