use serde_json::json;

use super::*;

fn rendered(template: &str, value: &Json) -> Result<String, String> {
    Template::parse(template)
        .and_then(|template| template.render(value))
        .map_err(Failure::into_message)
}

fn container() -> Json {
    json!({
        "Id": "0123456789abcdef",
        "Name": "/web",
        "Args": ["-g", "daemon off;"],
        "State": { "Status": "running", "Running": true, "ExitCode": 3 },
        "Config": {
            "Image": "nginx:1.27",
            "Env": ["A=1", "B=2"],
            "Entrypoint": null,
            "Labels": { "a.b": "c", "d": "e" },
        },
        "HostConfig": {},
        "Mounts": [
            { "Type": "volume", "Name": "data", "Destination": "/srv" },
            { "Type": "bind", "Destination": "/etc/nginx" },
        ],
        "NetworkSettings": {
            "Networks": { "n1": { "IPAddress": "10.0.0.2" }, "n2": { "IPAddress": "10.0.1.2" } },
            "Ports": { "443/tcp": null, "80/tcp": [{ "HostIp": "0.0.0.0", "HostPort": "8080" }] },
        },
    })
}

/// Templates from Docker's documentation, and others that are common in scripts.
#[test]
fn dockers_templates_give_what_docker_prints() {
    fn check(template: &str, expected: &str) {
        assert_eq!(
            rendered(template, &container()).as_deref(),
            Ok(expected),
            "{template}"
        );
    }
    check("", "");
    check("plain", "plain");
    check("{{.ID}} {{.Name}}", "0123456789abcdef /web");
    check("{{.Name}} {{ .State.ExitCode }}", "/web 3");
    check(r"{{.Name}}\t{{.State.Running}}\n", "/web\ttrue\n");
    check("a {{- .Name -}} b", "a/webb");
    check("{{/* a note */}}x", "x");
    check("{{.Args}}", "[-g daemon off;]");
    check("{{.Config.Labels}}", "map[a.b:c d:e]");
    check("{{.Config.Entrypoint}}", "");
    // Maps and lists.
    check(r#"{{index .Config.Labels "a.b"}}"#, "c");
    check(r#"{{index .Config.Labels "none"}}"#, "");
    check("{{index .Args 1}}", "daemon off;");
    check(
        r#"{{(index (index .NetworkSettings.Ports "80/tcp") 0).HostPort}}"#,
        "8080",
    );
    check(
        "{{len .Args}}{{len .Name}}{{len .Config.Entrypoint}}",
        "240",
    );
    // Blocks.
    check(
        "{{range .NetworkSettings.Networks}}{{.IPAddress}} {{end}}",
        "10.0.0.2 10.0.1.2 ",
    );
    check(
        "{{range $name, $of := .NetworkSettings.Networks}}{{$name}}={{$of.IPAddress}};{{end}}",
        "n1=10.0.0.2;n2=10.0.1.2;",
    );
    check(
        "{{range $p, $to := .NetworkSettings.Ports}}{{if $to}}{{$p}} -> {{(index $to 0).HostPort}}{{end}}{{end}}",
        "80/tcp -> 8080",
    );
    check(
        r#"{{range .Mounts}}{{if eq .Type "volume"}}{{println .Name}}{{end}}{{end}}"#,
        "data\n",
    );
    check(
        "{{range .Mounts}}{{.Type}}:{{.Name}} {{end}}",
        "volume:data bind: ",
    );
    check("{{range .Config.Entrypoint}}x{{else}}none{{end}}", "none");
    check("{{range .Args}}{{$.Name}}{{end}}", "/web/web");
    check("{{with .State}}{{.Status}}{{end}}", "running");
    check(
        "{{if and .State.Running (ne .State.ExitCode 0)}}odd{{else if .State.Running}}up{{else}}down{{end}}",
        "odd",
    );
    check(
        "{{if .State.Health}}{{.State.Health.Status}}{{else}}unchecked{{end}}",
        "unchecked",
    );
    // Functions.
    check("{{json .State.Health}}", "null");
    check("{{json .Config.Labels}}", r#"{"a.b":"c","d":"e"}"#);
    check("{{.Name | json}}", r#""/web""#);
    check(
        r#"{{printf "%.12s|%-8s|%d" .Id .State.Status .State.ExitCode}}"#,
        "0123456789ab|running |3",
    );
    check(r#"{{join .Args " , "}}"#, "-g , daemon off;");
    check(r#"{{join .Config.Env "\n"}}"#, "A=1\nB=2");
    check(r#"{{split .Config.Image ":"}}"#, "[nginx 1.27]");
    check(r#"{{index (split .Config.Image ":") 0}}"#, "nginx");
    check("{{.State.Status | upper | lower | title}}", "Running");
    check("{{truncate .Id 4}}{{slice .Id 4 6}}", "012345");
    check("[{{pad .State.Status 1 2}}]", "[ running  ]");
}

#[test]
fn a_row_has_labels() {
    fn check(template: &str, expected: &str) {
        let row = json!({ "Names": "web", "Labels": "a=1,com.b=2,3,c=" });
        assert_eq!(
            rendered(template, &row).as_deref(),
            Ok(expected),
            "{template}"
        );
    }
    check(r#"{{.Names}} {{.Label "a"}}"#, "web 1");
    check(r#"{{.Label "com.b"}}"#, "2,3");
    check(r#"{{with .Names}}{{$.Label "a"}}{{end}}"#, "1");
    check(r#"{{.Label "c"}}"#, "");
    check(r#"{{if .Label "b"}}yes{{else}}no{{end}}"#, "no");
}

#[test]
fn template_errors_are_named() {
    fn check(template: &str, named: &str) {
        let error = rendered(template, &container()).unwrap_err();
        assert!(error.starts_with("template: "), "{template}: {error}");
        assert!(error.contains(named), "{template}: {error}");
    }
    check("{{.Nmae}}", "no field \"Nmae\"");
    check("{{.Name.First}}", "First");
    check("{{.Name", "unclosed");
    check("{{.Name | shout}}", "shout");
    check("{{}}", "empty");
    check("{{range .Args}}x", "{{end}}");
    check("{{if .Name}}x{{end}}{{end}}y", "{{end}}");
    check("x{{else}}y", "{{end}}");
    check("{{index .Args 7}}", "7");
    check("{{len .State.ExitCode}}", "len");
    check("{{range .Name}}{{end}}", "range");
    check("{{upper .State.ExitCode}}", "string");
    check("{{split .Name}}", "split");
}
