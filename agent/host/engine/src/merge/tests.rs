use std::fs;
use std::process::Command;

use tempfile::TempDir;

use super::*;

/// A directory with a `project`, and its `copy` that has started with the same files.
struct Scene(TempDir);

impl Scene {
    fn new(origin: FileOrigin) -> Scene {
        let scene = Scene(tempfile::tempdir().unwrap());
        scene.sh("mkdir -p outside project/d; echo 1 | tee outside/a project/a project/b project/d/a; ln -s a project/link; cp -a project copy");
        let files = list(&scene.project()).unwrap();
        scene.copy().seal(&files, origin).unwrap();
        scene.copy().record(&files).unwrap();
        scene
    }

    fn project(&self) -> PathBuf {
        self.0.path().join("project")
    }

    fn copy(&self) -> WritableCopy {
        WritableCopy::new(self.0.path(), Path::new("copy"))
    }

    #[track_caller]
    fn sh(&self, script: &str) {
        let output = Command::new("sh")
            .args(["-exc", script])
            .current_dir(&self.0)
            .output()
            .unwrap();
        assert!(output.status.success(), "{output:?}");
    }

    fn compare(&self) -> Comparison {
        self.copy()
            .compare(list(&self.project()).unwrap(), &[])
            .unwrap()
    }

    #[track_caller]
    fn update(&self) {
        let comparison = self.compare();
        assert_eq!(comparison.refusal(Path::new(".")), None);
        self.copy().update(&comparison, &self.project()).unwrap();
    }

    fn has_seals(&self) -> bool {
        let has_seals = !self
            .copy()
            .open()
            .unwrap()
            .scan(|_| true)
            .unwrap()
            .seals
            .is_empty();
        if !has_seals {
            testkit::skip("the temporary directory has no extended attributes");
        }
        has_seals
    }
}

const EDIT: &str =
    "cd project; echo 2 >a; rm -r b d; mkdir b; echo 2 | tee b/new d z; ln -sf d link";
const SAME: &str = "diff -r --no-dereference project copy";

#[test]
fn edits_arrive_beside_those_of_a_container() {
    let scene = Scene::new(FileOrigin::Sent);
    scene.sh("echo 2 >project/a; chmod 755 project/b; cd copy; chmod 600 a; echo own >b; mv d/a d/moved; mkfifo pipe");
    scene.update();
    scene.sh("cd copy; test \"$(echo $(cat a b; stat -c %a a b; ls d))\" = '2 own 600 755 moved'");
}

#[test]
fn an_interrupted_update_is_completed_or_undone() {
    for missing in ["a", "b/new", "d", "z"] {
        for next in ["old", "new"] {
            let scene = Scene::new(FileOrigin::Sent);
            scene.sh(&format!("cp -a project old; ({EDIT}); cp -a project new"));
            let comparison = scene.compare();
            fs::remove_file(scene.project().join(missing)).unwrap();
            scene
                .copy()
                .update(&comparison, &scene.project())
                .unwrap_err();

            scene.sh(&format!("rm -r project; mv {next} project"));
            scene.update();
            scene.sh(SAME);
        }
    }
}

#[test]
fn a_link_that_appears_during_an_update_is_not_followed() {
    for edit in [
        "echo 2 >project/d/a",
        "rm project/d/a",
        "chmod +x project/d/a",
    ] {
        for plant in ["rm -r d; ln -s ../outside d", "ln -sf ../../outside/a d/a"] {
            let scene = Scene::new(FileOrigin::Sent);
            scene.sh(edit);
            let comparison = scene.compare();
            scene.sh(&format!("cd copy; {plant}"));
            scene
                .copy()
                .update(&comparison, &scene.project())
                .unwrap_err();
            scene.sh("grep -x 1 outside/a; test ! -x outside/a");
        }
    }
}

#[test]
fn restored_files_are_brought_up_to_date_without_a_record() {
    let scene = Scene::new(FileOrigin::Sent);
    if scene.has_seals() {
        scene.sh("rm sent.json; cd project; echo 2 | tee a new; rm -r d");
        scene.update();
        scene.sh(SAME);
    }
}

#[test]
fn adopted_files_are_edited_but_never_removed() {
    let scene = Scene::new(FileOrigin::Adopted);
    if scene.has_seals() {
        scene.sh("cd project; echo 2 >a; rm -r d link");
        assert_eq!(scene.compare().kept, ["d", "link"].map(PathBuf::from));
        scene.update();
        scene.sh("grep -x 2 copy/link; grep -x 1 copy/d/a");
    }
}

#[test]
fn a_huge_sparse_file_of_a_container_is_a_conflict_without_being_read() {
    let scene = Scene::new(FileOrigin::Sent);
    scene.sh("echo 2 >project/a");
    let earlier = scene.compare();

    // Reading it would take hours.
    scene.sh("truncate -s 1T copy/a");
    assert_eq!(scene.compare().plan.conflicts, [PathBuf::from("a")]);
    scene.copy().update(&earlier, &scene.project()).unwrap_err();
}
