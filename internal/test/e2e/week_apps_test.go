package e2e

import (
	"fmt"
	"regexp"
	"strings"
)

// weekApp is an application in testdata/week. Its domain is NAME.test, and its database is the service db.
type weekApp struct {
	name string
	port string // the published port
	site weekSite

	// update, broken and ruinous are the edits of three releases. The broken release is undone in the files afterwards.
	update, broken, ruinous weekRelease
	// version is a command that prints the running version, which is firstVersion before the update.
	version, firstVersion string

	database databaseCommands
}

type weekRelease struct {
	version string
	edits   []projectEdit
	files   map[string]string
	// keepsRunning is set for a broken release that answers each request with an error instead of exiting.
	keepsRunning bool
}

// databaseCommands are shell commands for the container of a database.
type databaseCommands struct{ dump, load, check string }

// weekSite is the user interface of an application. An entry is a record in the database with an uploaded file.
type weekSite interface {
	// install does what the application asks of its first visitor.
	install(v siteVisitor) error
	add(v siteVisitor, entry string) error
	// entries returns the URL of each entry's file.
	entries(v siteVisitor) (map[string]string, error)
}

func fileOfEntry(entry string) string { return "This is the file of the entry " + entry + ".\n" }

const weekPassword = "only-for-this-test"

var mariaDBCommands = databaseCommands{
	dump:  `mariadb-dump -p"$MARIADB_ROOT_PASSWORD" wordpress`,
	load:  `mariadb -p"$MARIADB_ROOT_PASSWORD" wordpress`,
	check: `tables=$(mariadb-check -p"$MARIADB_ROOT_PASSWORD" --extended wordpress) && echo "$tables" && ! echo "$tables" | grep -qv " OK$"`,
}

var postgresCommands = databaseCommands{
	dump:  `pg_dump -U $POSTGRES_USER --clean`,
	load:  `psql -U $POSTGRES_USER --quiet --output /dev/null --single-transaction -v ON_ERROR_STOP=1 -f -`,
	check: `pg_amcheck -U $POSTGRES_USER --install-missing --heapallindexed $POSTGRES_USER`,
}

var weekApps = []weekApp{
	{
		name: "wordpress", port: "8080", site: wordPressSite{}, database: mariaDBCommands,
		version: "shoal compose exec -T wordpress printenv WORDPRESS_VERSION", firstVersion: "6.1.1",
		// The tag in the registry has moved.
		update: weekRelease{version: "6.1.2"},
		broken: weekRelease{keepsRunning: true, edits: []projectEdit{{"compose.yaml", "DB_USER: wordpress", "DB_USER: wordpres"}}},
		ruinous: weekRelease{version: "6.2.0", edits: []projectEdit{
			{"compose.yaml", "wordpress:6", "wordpress:6.2"},
			{"compose.yaml", ":/var/www/html", ":/var/www/html\n      - ./cleanup.php:/var/www/html/wp-content/mu-plugins/cleanup.php:ro"},
		}},
	},
	{
		name: "redmine", port: "3000", site: redmineSite{}, database: postgresCommands,
		version: "shoal compose exec -T redmine printenv REDMINE_VERSION", firstVersion: "5.0.4",
		update: weekRelease{version: "5.0.5", edits: []projectEdit{{"docker-compose.yml", "redmine:5.0.4", "redmine:5.0.5"}}},
		// Redmine exits after it has loaded Rails.
		broken: weekRelease{edits: []projectEdit{{"docker-compose.yml", "DB_USERNAME: redmine", "DB_USERNAME: redmin"}}},
		ruinous: weekRelease{version: "5.1.0", edits: []projectEdit{
			{"docker-compose.yml", "redmine:5.0.5", "redmine:5.1.0"},
			{"docker-compose.yml", "redmine/files", "redmine/files\n      - ./cleanup.rb:/usr/src/redmine/db/migrate/20240101000000_cleanup.rb:ro"},
		}},
	},
	{
		name: "django", port: "8000", site: djangoSite{}, database: postgresCommands,
		version: `shoal compose exec -T worker python -c "from notes.settings import VERSION; print(VERSION)"`, firstVersion: "1.0",
		update: weekRelease{
			version: "1.1",
			edits: []projectEdit{
				{"notes/settings.py", `"1.0"`, `"1.1"`},
				{"notes/models.py", "    file =", "    author = models.TextField(null=True)\n    file ="},
			},
			files: map[string]string{
				"notes/migrations/0002_author.py": djangoMigration("0001_initial", `AddField("Note", "author", models.TextField(null=True))`),
			},
		},
		// Only the web server fails. The migration, the worker and the scheduler run.
		broken: weekRelease{edits: []projectEdit{
			{"notes/settings.py", `"1.1"`, `"1.2"`},
			{"notes/wsgi.py", "from django", "import whitenoise\nfrom django"},
		}},
		ruinous: weekRelease{
			version: "2.0",
			edits:   []projectEdit{{"notes/settings.py", `"1.1"`, `"2.0"`}},
			files: map[string]string{
				"notes/migrations/0003_cleanup.py": djangoMigration("0002_author",
					`RunPython(lambda apps, _: [(n.file.delete(), n.delete()) for n in apps.get_model("notes.Note").objects.all()])`),
			},
		},
	},
}

func djangoMigration(after, operation string) string {
	return fmt.Sprintf(`from django.db import migrations, models

class Migration(migrations.Migration):
    dependencies = [("notes", %q)]
    operations = [migrations.%s]
`, after, operation)
}

type wordPressSite struct{}

func (wordPressSite) install(v siteVisitor) error {
	page, err := v.submit("/wp-admin/install.php?step=2", webForm{fields: map[string]string{
		"weblog_title": "Blog", "user_name": "admin", "admin_email": "admin@example.com",
		"admin_password": weekPassword, "admin_password2": weekPassword,
	}})
	if err == nil && !strings.Contains(page, "Success!") {
		return fmt.Errorf("the installation of WordPress has failed:\n%s", page)
	}
	return err
}

func (wordPressSite) add(v siteVisitor, entry string) error {
	// The login redirects to the token for the REST API.
	nonce, err := v.submit("/wp-login.php", webForm{fields: map[string]string{
		"log": "admin", "pwd": weekPassword, "redirect_to": "/wp-admin/admin-ajax.php?action=rest-nonce",
	}})
	if err != nil {
		return err
	}
	upload := webForm{fields: map[string]string{"_wpnonce": nonce, "title": entry}, fileField: "file", entry: entry}
	if _, err := v.submit("/?rest_route=/wp/v2/media", upload); err != nil {
		return err
	}
	_, err = v.submit("/?rest_route=/wp/v2/posts", webForm{fields: map[string]string{"_wpnonce": nonce, "title": entry, "status": "publish"}})
	return err
}

func (wordPressSite) entries(v siteVisitor) (map[string]string, error) {
	var posts, media []struct {
		Title struct{ Rendered string }
		URL   string `json:"source_url"`
	}
	if err := v.getJSON("/?rest_route=/wp/v2/posts&per_page=100&exclude=1", &posts); err != nil { // Post 1 is "Hello world!".
		return nil, err
	}
	if err := v.getJSON("/?rest_route=/wp/v2/media&per_page=100", &media); err != nil {
		return nil, err
	}
	files := map[string]string{}
	for _, file := range media {
		files[file.Title.Rendered] = file.URL
	}
	entries := map[string]string{}
	for _, post := range posts {
		entries[post.Title.Rendered] = files[post.Title.Rendered]
	}
	return entries, nil
}

type redmineSite struct{}

var railsToken = regexp.MustCompile(`name="csrf-token" content="([^"]+)"`)

// submit opens a page for its CSRF token, and submits a form.
func (redmineSite) submit(v siteVisitor, page, action string, form webForm) error {
	html, err := v.get(page)
	if err != nil {
		return err
	}
	token := railsToken.FindStringSubmatch(html)
	if token == nil {
		return fmt.Errorf("%s has no CSRF token:\n%s", page, html)
	}
	form.fields["authenticity_token"] = token[1]
	if html, err = v.submit(action, form); err != nil {
		return err
	}
	if _, message, failed := strings.Cut(html, `id="errorExplanation"`); failed {
		return fmt.Errorf("POST %s: %.500s", action, message)
	}
	return nil
}

func (r redmineSite) install(v siteVisitor) error {
	for _, step := range []struct {
		page, action string
		fields       map[string]string
	}{
		{"/login", "/login", map[string]string{"username": "admin", "password": "admin"}},
		{"/my/password", "/my/password", map[string]string{"password": "admin", "new_password": weekPassword, "new_password_confirmation": weekPassword}},
		{"/admin", "/admin/default_configuration", map[string]string{"lang": "en"}},
		{"/projects/new", "/projects", map[string]string{"project[name]": "Week", "project[identifier]": "week"}},
	} {
		if err := r.submit(v, step.page, step.action, webForm{fields: step.fields}); err != nil {
			return err
		}
	}
	return nil
}

func (r redmineSite) add(v siteVisitor, entry string) error {
	if err := r.submit(v, "/login", "/login", webForm{fields: map[string]string{"username": "admin", "password": weekPassword}}); err != nil {
		return err
	}
	issue := webForm{fields: map[string]string{"issue[subject]": entry}, fileField: "attachments[1][file]", entry: entry}
	return r.submit(v, "/projects/week/issues/new", "/projects/week/issues", issue)
}

func (redmineSite) entries(v siteVisitor) (map[string]string, error) {
	var list struct {
		Issues []struct {
			Subject     string
			Attachments []struct {
				URL string `json:"content_url"`
			}
		}
	}
	if err := v.getJSON("/issues.json?include=attachments&limit=100", &list); err != nil {
		return nil, err
	}
	entries := map[string]string{}
	for _, issue := range list.Issues {
		if len(issue.Attachments) != 1 {
			return nil, fmt.Errorf("the issue %s has %d attachments", issue.Subject, len(issue.Attachments))
		}
		entries[issue.Subject] = issue.Attachments[0].URL
	}
	return entries, nil
}

// djangoSite lists an entry only after a task of the web server and a task of the scheduler have gone through RabbitMQ
// to the worker.
type djangoSite struct{}

func (djangoSite) install(siteVisitor) error { return nil }

func (djangoSite) add(v siteVisitor, entry string) error {
	_, err := v.submit("/", webForm{fields: map[string]string{"title": entry}, fileField: "file", entry: entry})
	return err
}

func (djangoSite) entries(v siteVisitor) (map[string]string, error) {
	var list struct {
		Notes []struct{ Title, File string }
	}
	if err := v.getJSON("/", &list); err != nil {
		return nil, err
	}
	entries := map[string]string{}
	for _, note := range list.Notes {
		entries[note.Title] = "/media/" + note.File
	}
	return entries, nil
}
