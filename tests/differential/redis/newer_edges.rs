//! Chosen cases of the commands that are compared with Redis 8.

use super::case::{Case, args};
use super::edges::cases;
use super::recorder::Recorder;
use crate::comparison::replay::rules::Rule;
use crate::comparison::replay::session::{Mode, Role};

const COMMANDS: &str = "
    hset h a 1 b 2; hgetdel h x 1 a; hgetdel h fields 0 a; hgetdel h fields x a; hgetdel h fields 2 a
    hgetdel h fields 1 a b; hgetdel h fields 2 a a; sadd s a; hgetdel s x 1 a; sscan s 0 novalues; bitop diff d a
    bitop diff1 d a; bitop andor d a; bitop one d a; client kill maxage x; client kill maxage 0; xadd x 1 a b
    xadd x 2 a b; xadd x 3 a b; xadd x 4 a b; xdelex x acked ids 2 4 9; xgroup create x g 0
    xreadgroup group g c count 2 streams x >; xdelex x acked ids 4 1 3 9 0-5; xdelex x acked delref ids 1 1
    xdelex x ids 1 9 acked; xdelex x ids 2 1; xdelex x ids 0 1; xdelex x ids x 1; xdelex x ids 1 9 9
    xdelex x ids 1 9 ids 2 8 7; xdelex x acked foo bar; xdelex n ids 1 x; xdelex s ids 0 x; xackdel x n ids 1 x
    xackdel x g ids 1 3; xtrim x acked keepref maxlen 5; xadd x acked keepref 9 a b; xread streams x n + +
    xreadgroup group g c streams x +; xread claim 0 streams x 0; xreadgroup group g c claim x streams x >
    xreadgroup group g c claim -1 streams x >; xdel x 1
    hexpire h x fields 1 b; hexpire h -1 fields 1 b; hexpire h 99999999999999 fields 1 b; hexpire s x x x x
    hpexpireat h 70368744177663 fields 1 b; hpexpireat h 70368744177664 fields 1 b; hexpire n 1 x x x
    hexpire h 999 nx xx fields 1 b; hexpire h 999 nx nx fields 1 b; hexpire h 999 fields 0 b; hexpire h 999 fields 2 b
    hexpire h 999 fields 1 b fields; hexpire h 999 nx fields 1; hexpire h 999 nx nx nx; hexpire h 999 lt fields 2 b b
    hpexpireat h 4000000000400 fields 1 b; hexpiretime h fields 2 b n; hgetex h persist ex 1 fields 1 b
    hgetex h keepttl fields 1 b; hgetex h fnx fields 1 b; hgetex h fields 0 b; hgetex h fields 1 b ex
    hgetex h ex 1 fields; hgetex s x x x; hsetex s x x x x; hsetex h fnx fxx fields 1 a 1; hsetex h fields 2 a 1
    hsetex h ex 1 keepttl fields 1 a 1; hsetex h persist fields 1 a 1; hsetex h fields 1 a 1 fields 1 a 1
    geoadd g 13.361389 38.115556 p 15.087269 37.502669 c 0 0 z 180 85.05112878 e; zrange g 0 -1 withscores
    geopos g p z e n; geohash g p e n; geodist g p c km; geodist g p c x; geoadd g nx xx 1 1 a; geoadd g 1 1 a 1
    geoadd g ch ch ch; geoadd g 181 1 a; georadius g 15 37 200 km withdist withhash withcoord count 1
    georadius g 15 37 x km; georadius g 15 37 -1 km; georadius g 15 37 1 km any; georadius g 15 37 1 km count 0
    georadius g 15 37 1 km withdist store d; georadiusbymember g n 1 km; georadiusbymember n n x km
    geosearch g frommember p bybox x 1 m; geosearch g frommember p bybox 1 x m; geosearch g frommember p bybox 1 -1 m
    geosearch g frommember p asc asc asc; geoSearch g byradius 1 m asc asc
    geosearchstore d g frommember p byradius 1 m withdist; restore h x x; restore r -1 x; restore r 0 x
    restore r 0 x idletime -1; restore r 0 x freq 256; restore r 0 x freq 1 idletime 1; dump n; function load foo x
    function list withcode withcode; function list libraryname; function flush x; function flush a b; function kill
    geosearch g frommember p byradius 500 km count 9 any asc; geosearch s frommember p byradius x m; geoadd s 1 1 a
    geoadd g inf 1 a; zadd odd 1.5 a 0 b; geopos odd a b; geosearchstore g g frommember p byradius 1 m
    geosearchstore odd n frommember p byradius 1 m; exists odd";

const FIRST_LINES: &[&str] = &[
    "x",
    "#!lua",
    "#!lua\n",
    "#!js name=a\n",
    "#!lua name=a b\n",
    "#!lua name=a name=b\n",
    "#!lua name=a-b\n",
    "#!lua name=\"a\n",
    "#!LUA NAME=a\n",
];

/// Each is loaded, and then its function `f` is called.
const BODIES: &[&str] = &[
    "foo(",
    "error('x')",
    "local x=nil+1",
    "redis.call('ping')",
    "local s=string.rep",
    "x=1",
    "redis.register_function()",
    "redis.register_function('f')",
    "redis.register_function('f',1)",
    "redis.register_function({},1)",
    "redis.register_function('f-',function() end)",
    "redis.register_function('f',function() end) redis.register_function('f',function() end)",
    "redis.register_function{}",
    "redis.register_function{1}",
    "redis.register_function{[true]=1}",
    "redis.register_function{function_name='f'}",
    "redis.register_function{function_name={}}",
    "redis.register_function{callback=1}",
    "redis.register_function{description={}}",
    "redis.register_function{flags=1}",
    "redis.register_function{flags={'x'}}",
    "redis.register_function('f', function() return KEYS end)",
    "redis.register_function('f', function() global = 1 end)",
    "redis.register_function('f', function() local text = string.rep() end)",
    "redis.register_function('f', function() redis.register_function('g', 1) end)",
    "local r = redis r.register_function('f', function() r.register_function('g', 1) end)",
    "redis.register_function('f', function() return redis.call('fcall', 'f', 0) end)",
    "local n = 0 redis.register_function('f', function() n = n + 1 return n end)",
    "redis.register_function{FUNCTION_NAME='f', callback=function() end, flags={'no-cluster', 'NO-writes'}}",
];

pub(super) fn record(recorder: &mut Recorder) {
    let commands: Vec<Case> = cases(COMMANDS).into_iter().map(|case| case.checked(Rule::Rounded)).collect();
    for version in [2, 3] {
        recorder.use_connection(version, Role::Follower);
        recorder.record(Mode::Alone, &cases("flushall"));
        recorder.record(Mode::Pipeline, &commands);
    }
    let load = |source: &str| Case::new(args!["FUNCTION LOAD REPLACE", Vec::from(source)]);
    recorder.record(Mode::Pipeline, &Vec::from_iter(FIRST_LINES.iter().copied().map(load)));
    for body in BODIES {
        let mut group = vec![load(&format!("#!lua name='a'\r\n{body}"))];
        group.extend(cases("fcall f 0; fcall f 0"));
        recorder.record(Mode::Pipeline, &group);
    }
    recorder.record(Mode::Multi, &cases("flushall; function list withcode"));
}
