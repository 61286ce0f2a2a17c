//! The seeded source of all random choices.

use simulation::Rng;

#[test]
fn the_same_seed_rolls_the_same_and_stays_in_bounds() {
    let mut one = Rng::new(7);
    let mut two = Rng::new(7);
    let mut other = Rng::new(8);
    let rolls: Vec<u64> = (0..100).map(|_| one.roll()).collect();
    assert!(rolls.iter().all(|roll| *roll == two.roll()));
    assert!(rolls.iter().any(|roll| *roll != other.roll()));
    assert!((0..1000).all(|_| (3..=5).contains(&one.between(3, 5))));
    let mut order: Vec<u32> = (0..20).collect();
    one.shuffle(&mut order);
    order.sort_unstable();
    assert_eq!(order, (0..20).collect::<Vec<u32>>());
}
