package testbed

import (
	"context"
	_ "embed"
)

//go:embed postgresversions.sh
var postgresVersionsScript string

// ImportPostgresVersions gives a host two real major versions of PostgreSQL, as substitutes for the official images 17
// and 18. No stable Debian release has 18. So Postgres+":17" runs version 15 of Debian 12, and Postgres+":18" runs
// version 17 of Debian 13, each with the paths of the image that it stands for. Fetch leaves out these packages.
func ImportPostgresVersions(ctx context.Context, h *Host) error {
	for _, v := range []struct{ tag, release, server, data, volume string }{
		{"17", "bookworm", "postgresql-15", "/var/lib/postgresql/data", "/var/lib/postgresql/data"},
		{"18", "trixie", "postgresql-17", "/var/lib/postgresql/18/docker", "/var/lib/postgresql"},
	} {
		debian, err := unpackRelease(ctx, v.release, postgresVersionsScript, []string{v.server, "dash", "busybox-static", "util-linux"})
		if err != nil {
			return err
		}
		settings := []string{
			`ENTRYPOINT ["postgres-entrypoint"]`, `CMD ["postgres"]`, "EXPOSE 5432/tcp",
			"ENV PGDATA=" + v.data, "VOLUME " + v.volume,
		}
		if err := debian.importImages(ctx, h, debianBase+":"+v.release, map[string][]string{Postgres + ":" + v.tag: settings}); err != nil {
			return err
		}
	}
	return nil
}
