package projectdir

import (
	"errors"
	"io/fs"
	"os"
	pathpkg "path"
	"path/filepath"
	"slices"
	"strings"
)

// Hint says how strongly the names in a mount suggest a data directory.
type Hint int

// The hints, from the weakest to the strongest.
const (
	// NoHint means that only the files of databases count as data, and only if they would be sent to the nodes.
	NoHint Hint = iota
	// TargetHint means that the mount target or a parent directory is typical of data. All files count, except source
	// code and configuration.
	TargetHint
	// NameHint means that the directory itself is named like data. All files count.
	NameHint
)

// DataHint returns the hint that the name of a path in the project and its mount target give.
func DataHint(name, target string) Hint {
	target = pathpkg.Clean(target) + "/"
	below := func(dirs ...string) bool {
		return slices.ContainsFunc(dirs, func(dir string) bool { return strings.HasPrefix(target, dir) })
	}
	switch {
	case below("/etc/", "/usr/local/etc/", "/docker-entrypoint"):
		return NoHint // A directory named db often holds the scripts or the configuration of a database.
	case namedLikeData(name):
		return NameHint
	case below("/var/lib/", "/bitnami/") || namedLikeData(target):
		return TargetHint
	case slices.ContainsFunc(strings.Split(pathpkg.Dir(name), "/"), namedLikeData):
		return TargetHint // For example, data/minio.
	}
	return NoHint
}

// namedLikeData reports whether the last element of a path is a name such as data, db2 or pg_data, but not data-api.
func namedLikeData(path string) bool {
	names := strings.Fields(`appdata backup backups data database databases datadir db dbdata mongodata mysqldata pgdata redisdata
		storage upload uploads userdata`)
	words := strings.FieldsFunc(strings.ToLower(pathpkg.Base(path)), func(r rune) bool { return r < 'a' || r > 'z' })
	if len(words) > 1 {
		return slices.Contains(strings.Fields("backups data datadir pgdata uploads"), words[len(words)-1])
	}
	return len(words) == 1 && slices.Contains(names, words[0])
}

// isSourceFile reports whether a file name is typical of source code, configuration or a compiler's cache.
func isSourceFile(name string) bool {
	extensions := strings.Fields(`.cfg .cjs .cnf .conf .css .env .go .groovy .html .ini .java .js .json .jsx .lua .md .mjs .php .properties
		.py .pyc .rb .sh .sql .template .tmpl .toml .tpl .ts .tsx .vue .xml .yaml .yml`)
	return slices.Contains(extensions, strings.ToLower(filepath.Ext(name))) || strings.HasPrefix(name, ".env.") || name == "Dockerfile"
}

func isDatabaseFile(name string) bool {
	names := strings.Fields("PG_VERSION ibdata1 aria_log_control WiredTiger dump.rdb appendonly.aof appendonly.aof.manifest")
	extensions := strings.Fields(".db .duckdb .ibd .sqlite .sqlite3")
	return slices.Contains(names, name) || slices.Contains(extensions, strings.ToLower(filepath.Ext(name)))
}

// maxSearched limits the number of entries that UntrackedData looks at. Pack refuses a path that has more.
const maxSearched = 50_000

// DataSearch describes the path in which UntrackedData looks for data.
type DataSearch struct {
	// Hint is the result of DataHint. With any hint, files that git ignores count, too.
	Hint Hint
	// Without holds the paths that are mounted separately.
	Without []string
}

// UntrackedData returns a file at or below path that git does not track, and that a container has probably written. A
// directory that the user may not read counts as such a file. The result is "" if there is none, and for a directory
// that git ignores, because that is how a project marks a data directory.
func (d Dir) UntrackedData(path string, search DataSearch) string {
	if d.Checkout {
		return ""
	}
	if info, err := os.Stat(path); err == nil && !info.IsDir() {
		if isDatabaseFile(info.Name()) && !trackedFiles(path)[path] {
			return path
		}
		return ""
	}
	rules, ignored := d.rules(path)
	if ignored {
		return ""
	}
	s := dataSearch{DataSearch: search, tracked: trackedFiles(path)}
	return s.in(path, rules)
}

type dataSearch struct {
	DataSearch
	tracked  map[string]bool
	searched int
}

func (s *dataSearch) in(dir string, rules ignoreRules) string {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrPermission) {
		return dir
	}
	for _, e := range entries {
		path := filepath.Join(dir, e.Name())
		s.searched++
		switch {
		case s.searched > maxSearched:
			return ""
		case s.tracked[path] || isPlaceholder(e.Name()) || slices.Contains(s.Without, path):
		case slices.Contains([]string{".git", ".venv", "node_modules", "vendor"}, e.Name()): // Libraries come with databases for their tests.
		case slices.Contains([]string{".cache", ".mypy_cache", ".pytest_cache", "__pycache__"}, e.Name()) && s.Hint != NameHint:
		case s.Hint == NoHint && rules.ignores(path, e.IsDir()):
		case e.IsDir():
			if found := s.in(path, rules.enter(path)); found != "" {
				return found
			}
		case s.Hint == NameHint, s.Hint == TargetHint && !isSourceFile(e.Name()), isDatabaseFile(e.Name()):
			return path
		}
	}
	return ""
}
