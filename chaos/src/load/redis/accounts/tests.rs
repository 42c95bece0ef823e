use super::*;

#[test]
fn each_wrong_sum_is_reported_once() {
    let mut last_sum = 0;
    let views = ["*2|$-1|$-1", "*2|+-5|+5", "*2|+-20|+5", "*2|+-25|+10", "*2|+-25|+25", "*2|+-25|+30"];
    let reported =
        views.map(|view| check_sum(&balances(&RedisReply::of(view), 2).expect("two numbers"), &mut last_sum).is_some());
    assert_eq!(reported, [false, false, true, false, false, true]);
    assert_eq!(["*1|+0", "*2|+0|-ERR"].map(|view| balances(&RedisReply::of(view), 2)), [None, None]);
}
