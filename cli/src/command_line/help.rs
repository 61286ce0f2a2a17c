//! The texts of `minictl --help` and `minictl help all`.

/// The first help, which fits a screen: the commands that the operator of an application needs.
pub(super) const FIRST: &str = "\
Run compose files in production, on one Linux server or a few

Usage: minictl [-H USER@HOST] COMMAND [-p APPLICATION]

Deploy the application in this folder, or the one that -p names:
  up            Create or update it from its compose file
  plan          Show what 'up' would change
  deployments   List its deployments, with their commits, results and build logs
  rollback      Return to an earlier deployment
  follow        Deploy each new commit of a Git branch
  env           Set the variables that the server holds for it
  down          Stop and remove it

Operate it (a service is 'web' in its folder, and 'shop/web' anywhere):
  ps            List containers
  logs          Show the logs of a service
  exec          Run a command in a service
  restart       Restart a service; see also 'stop' and 'start'
  scale         Set the number of replicas of a service
  port-forward  Forward a local port to a service
  maintenance   Show visitors a maintenance page
  compose       Use any command of Docker Compose, such as 'compose run JOB'

Find problems:
  ui            Show a live dashboard, in the terminal or in a browser
  why           Explain why a site or a service is down, slow or failing
  site ls       List sites with their requests per second, errors and latency
  doctor        Check the servers

Administer servers:
  system        Install mini on a server, and show its disk usage
  node          Add, drain and remove servers
  key           Give colleagues and CI access to applications
  volume        Manage volumes, their snapshots and their backups
  alert         Send problems to a webhook

Docker's and Swarm's commands, such as 'run' and 'build', work as there:
  container   image   network   stack   service   secret   config   cluster

Run 'minictl COMMAND --help' for a command's options, and 'minictl help all'
for all commands and the global options.
";

/// The template of the help with all commands.
pub(super) const ALL: &str = "\
Usage: minictl [OPTIONS] COMMAND

Applications:
  up   plan   deployments   rollback   follow   env   down   scale   compose
  debug   port-forward   maintenance   outdated

Containers (also below 'container'); some of them take a service too:
  run   create   start   stop   restart   kill   pause   unpause   rm   rename
  update   ps   logs   exec   attach   wait   stats   top   port   cp   diff
  export   commit

Images (also below 'image'), and registries:
  build   pull   push   images   tag   history   save   load   rmi   import
  search   login   logout

Problems and traffic:
  ui   why   doctor   site   requests   events   alert   inspect

Objects of a host:
  container   image   builder   manifest   network   volume   system

Objects of a cluster:
  cluster   node   stack   service   secret   config   key   certificate

Others:
  adopt          Move the containers of Docker, or the stacks of a Swarm, to mini
  docker-socket  Serve Docker's API, for tools that need a Docker socket
  context        Give names to the hosts that you manage
  lab            Simulate a cluster of several hosts on this machine
  completion     Generate the autocompletion script for a shell
  info           Show information about this host
  version        Show version information

Options:
{options}
";
