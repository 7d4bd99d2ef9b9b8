package planner

import (
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/service/compose"
)

func TestLostNameQuestions(t *testing.T) {
	for name, c := range map[string]struct{ sql, web, want string }{
		"variable":        {web: "environment: [HOST=db]", want: "_web still has it"},
		"URL":             {web: "environment: ['URL=mysql://app:sesame@db:3306/app']", want: "_web still has it"},
		"command":         {web: "command: serve --host=db", want: "_web still has it"},
		"changed":         {web: "environment: ['URL=db://db:sesame@sql/db', FILE=app.db, OTHER=db.example.com]"},
		"alias":           {sql: "networks: {default: {aliases: [db]}}", web: "environment: [HOST=db]"},
		"its own setting": {sql: "environment: [DATABASE=db]"},
	} {
		file := "services: {db: {image: a}, sql: {image: a, " + c.sql + "}, web: {image: b, " + c.web + "}}"
		services := loadedStack(t, compose.ComposeSemantics, file).Services
		db, sql, web := services[0].Spec, services[1].Spec, services[2].Spec
		text := ""
		for _, q := range lostNameQuestions(db, sql.Name, []swarm.ServiceSpec{sql, web}) {
			text += q.Text
		}
		if (text == "") != (c.want == "") || !strings.Contains(text, c.want) || strings.Contains(text, "sesame") {
			t.Errorf("%s: the question is %q, want %q", name, text, c.want)
		}
	}
}
