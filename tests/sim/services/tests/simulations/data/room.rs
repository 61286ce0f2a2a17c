//! Tasks with data find room where their data is.

use super::*;

#[test]
fn a_node_that_is_short_of_memory_gets_only_the_tasks_that_need_it() {
    let mut world = cluster(1);
    start(&mut world, db("tables"));
    let home = nodes_of(&world, "db").remove(0);
    world.change_node(&home, |node| node.status.short_of_memory = true);

    world.update("db", |spec| spec.task.container.image = "db:2".to_owned());
    start(&mut world, replicated("web", "web", 6));
    assert!(world.status("db").converged && world.status("web").converged);
    assert!(!nodes_of(&world, "web").contains(&home));
    assert_eq!(nodes_of(&world, "db"), [home]);
}
