// A repository with a few commits, which the cluster follows as the application `shop`.

const { execute, minictl } = require("./kit.js");
const fs = require("node:fs");

/** Creates the repository in `folder`, and returns a function that commits a release. */
function createRepository(folder, image, site) {
  const git = (...words) => execute(["git", "-C", folder, "-c", "user.email=dev@example.org", ...words]);
  fs.mkdirSync(folder);
  git("init", "-qb", "main");
  fs.writeFileSync(`${folder}/compose.yaml`, `
services:
  web:
    build: .
    init: true
    environment: {TOKEN: "\${TOKEN:-none}"}
    ${site}
    deploy: {update_config: {monitor: 100ms}}
`);

  return ({ author, subject, step = "echo compiled", command, branch = "main" }) => {
    git("checkout", "-qB", branch);
    fs.writeFileSync(`${folder}/Dockerfile`, `FROM ${image}\nRUN ${step}\nLABEL release="${subject}"\nCMD ${command}\n`);
    git("add", "--all");
    git("-c", `user.name=${author}`, "commit", "-qm", subject);
    git("checkout", "-q", "main");
  };
}

/** Deploys the newest commit, and returns whether that has worked. */
function deployNow() {
  try {
    minictl("follow now shop");
    return true;
  } catch {
    return false;
  }
}

module.exports = { createRepository, deployNow };
