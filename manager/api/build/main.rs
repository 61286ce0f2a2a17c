//! Compiles the proto files, without protoc.

mod shapes;

use std::path::Path;

/// The messages that the dashboard sends to its page.
const AS_JSON: [&str; 15] = [
    "Overview",
    "NodeSummary",
    "NodeUsage",
    "ServiceSummary",
    "UpdateSummary",
    "SiteState",
    "RequestCount",
    "TaskSummary",
    "VolumeSummary",
    "CopySummary",
    "SubjectRef",
    "Fact",
    "Link",
    "HealthResult",
    "DeploymentSummary",
];

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let names = [
        "control.proto",
        "nodes.proto",
        "images.proto",
        "volumes.proto",
        "host.proto",
    ];
    let files = names.map(|name| Path::new("proto").join(name));
    println!("cargo:rerun-if-changed=proto");
    let descriptors = protox::compile(files, ["proto"])?;
    let generated = Path::new(&std::env::var("OUT_DIR")?).join("shapes.rs");
    std::fs::write(generated, shapes::generate(descriptors.clone())?)?;
    let mut builder = tonic_prost_build::configure();
    for name in AS_JSON {
        builder =
            builder.message_attribute(format!("mini.v1.{name}"), "#[derive(serde::Serialize)]");
    }
    builder
        .message_attribute("mini.v1.VolumeSummary", "#[derive(Hash)]")
        .message_attribute("mini.v1.ServiceSummary", "#[derive(Hash)]")
        .message_attribute("mini.v1.SubjectRef", "#[serde(transparent)]")
        .enum_attribute(
            "mini.v1.SubjectRef.subject",
            r#"#[derive(serde::Serialize, serde::Deserialize)] #[serde(rename_all = "snake_case")]"#,
        )
        .field_attribute(
            "mini.v1.TaskSummary.phase",
            r#"#[serde(serialize_with = "crate::overview::serialize_phase")]"#,
        )
        // The page gets them in its headline.
        .field_attribute("mini.v1.Overview.problems", "#[serde(skip)]")
        .bytes(".")
        .codec_path("crate::codec::SmallCodec")
        .extern_path(".mini.objects.v1", "::model")
        .emit_rerun_if_changed(false)
        .compile_fds(descriptors)?;
    Ok(())
}
