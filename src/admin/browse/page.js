
// The data browser. Its whole state is in the URL's fragment, which is never sent to a server. Keys and values arrive escaped (see text.rs),
// and enter the page only as text nodes.

// ---- Elements

const nodesOf = children => children.flat(Infinity).filter(child => child != null && child !== false && child !== '')
  .map(child => child instanceof Node ? child : document.createTextNode(child));

// Creates an element. `tag` may have classes, as in `td.faint`.
function h(tag, ...children) {
  const [name, ...classes] = tag.split('.').filter(Boolean), element = document.createElement(name);
  if (classes.length) element.className = classes.join(' ');
  const attributes = children[0]?.constructor == Object ? children.shift() : {};
  for (const [key, value] of Object.entries(attributes)) if (value != null && value !== false) element.setAttribute(key, value);
  for (const node of nodesOf(children)) element.append(node);
  return element;
}

// Gives `parent` these children. It keeps the nodes that it has, matched by `data-id` or by order, and with them focus, selection and scrolling.
function update(parent, ...children) {
  const named = nodes => {
    const counts = new Map();
    return nodes.map(node => {
      const name = node.nodeName + ' ' + (node.dataset?.id ?? '');
      counts.set(name, (counts.get(name) ?? 0) + 1);
      return [counts.get(name) + name, node];
    });
  };
  const present = new Map(named([...parent.childNodes])), wanted = new Map(named(nodesOf(children)));
  for (const [name, node] of present) if (!wanted.has(name)) node.remove();
  let next = parent.firstChild;
  for (const [name, fresh] of wanted) {
    const node = present.get(name) ?? fresh;
    if (node == next) next = next.nextSibling; else parent.insertBefore(node, next);
    if (node.isEqualNode(fresh)) continue;
    if (node instanceof Text) { node.data = fresh.data; continue; }
    for (const key of node.getAttributeNames()) if (!fresh.hasAttribute(key)) node.removeAttribute(key);
    for (const { name: key, value } of fresh.attributes) if (node.getAttribute(key) != value) node.setAttribute(key, value);
    update(node, [...fresh.childNodes]);
  }
}

// ---- Escaped text

// Splits escaped text. The odd parts are runs of bytes, single other escapes, or the mark of a cut.
const parts = escaped => escaped.split(/((?:\\x[0-9a-f]{2})+|\\[\\nrt]|\\#.*)/);
const PLAIN = { '\\\\': '\\', '\\n': '\n', '\\r': '\r', '\\t': '\t' };
// The reference to a long key includes its rank, which may change while the key stays.
const identity = key => key?.replace(/\\#\d+\.(?=\d+\.[0-9a-f]{24}$)/, '\\#');

// Shows escaped text. The escapes in `decoded` are shown as what they stand for, and the others in a colour.
function data(escaped, decoded = ['\\\\']) {
  const element = h('span.data', parts(escaped).map((part, at) => {
    if (at % 2 == 0) return part;
    if (decoded.includes(part)) return PLAIN[part];
    const length = part.startsWith('\\#') && part.split('.')[1];
    return h('span.escape', length ? `… (${bytes(+length)})` : part == '\\#' ? '…' : part);
  }));
  element.normalize();
  return element;
}
// A name is shown as the prefix field takes it.
const keyName = escaped => escaped ? data(escaped, []) : h('i.faint', 'the empty name');

function toBytes(escaped) {
  const encode = plain => [...new TextEncoder().encode(plain)];
  return parts(escaped).flatMap((part, at) => at % 2 == 0 ? encode(part) : PLAIN[part] ? encode(PLAIN[part]) : part.split('\\x').slice(1).map(digits => parseInt(digits, 16)));
}

function hexDump(escaped, offset) {
  const all = toBytes(escaped), lines = [], hex = (number, digits) => number.toString(16).padStart(digits, '0');
  for (let at = 0; at < all.length; at += 8) {
    const line = all.slice(at, at + 8), letters = line.map(byte => byte >= 32 && byte < 127 ? String.fromCharCode(byte) : '.');
    lines.push(`${hex(offset + at, 7)}  ${line.map(byte => hex(byte, 2)).join(' ').padEnd(23)}  ${letters.join('')}`);
  }
  return lines.join('\n');
}

// Returns the text indented, if it is a JSON object or array. It moves tokens, because parsing would round large numbers.
function indented(escaped) {
  const split = parts(escaped);
  if (split.some((part, at) => at % 2 && !PLAIN[part])) return null;
  const source = split.map((part, at) => at % 2 ? PLAIN[part] : part).join('');
  try { if (!(JSON.parse(source) instanceof Object)) return null; } catch { return null; }
  let depth = 0;
  const line = () => '\n' + '  '.repeat(Math.min(depth, 40));
  return source.match(/"(?:[^"\\]|\\.)*"|\{\s*\}|\[\s*\]|[{}[\],:]|[^\s{}[\],:"]+/g).map(token =>
    token == '{' || token == '[' ? (depth++, token + line()) : token == '}' || token == ']' ? (depth--, line() + token) : token == ',' ? ',' + line() : token == ':' ? ': ' : token).join('');
}

// Shows a number of seconds or milliseconds since 1970 as a local time, if it lies between 2017 and 2036.
function moment(number) {
  const ms = [number, number * 1000].find(ms => ms >= 1.5e12 && ms < 2.1e12);
  return ms && h('time.faint', new Date(ms).toLocaleString('sv-SE'));
}
const DECIMAL = /^\d+(\.\d+)?$/;

// Shows a value of a collection with its JSON indented, and a time beside each timestamp.
function readable(escaped) {
  const json = indented(escaped);
  if (!json) return [data(escaped), DECIMAL.test(escaped) && moment(+escaped)];
  return h('span.data', json.split(/( \d{10,13}(?:\.\d+)?,?$)/m).map((part, at) => [part, at % 2 == 1 && moment(parseFloat(part))]));
}

// ---- The URL

const PARAMETERS = ['db', 'prefix', 'from', 'key', 'at', 'as'];
let route;

function readRoute() {
  const [, view, query] = location.hash.match(/^#?([^?]*)\??(.*)/), given = new URLSearchParams(query);
  return { view: Object.hasOwn(VIEWS, view) ? view : 'status', ...Object.fromEntries(PARAMETERS.map(key => [key, given.get(key)])) };
}

// Only a key may be empty.
const queryOf = values => new URLSearchParams(Object.entries(values).filter(([key, value]) => key == 'key' ? value != null : value && (key == 'prefix' || key == 'from' || value != 0)))
  .toString().replaceAll('%3A', ':').replaceAll('%2F', '/');

function link(changes) {
  const { view, ...values } = { ...route, ...changes }, query = queryOf(values);
  return '#' + view + (query && '?' + query);
}
const NO_KEY = { key: null, at: null, as: null };
const toFolder = prefix => link({ prefix, from: null, ...NO_KEY });
const toKey = (key, more) => link({ ...NO_KEY, key, ...more });
const folders = prefix => (prefix ?? '').match(/[^:/]*[:/]|[^:/]+/g) ?? [];

// ---- Parts of views

function duration(ms) {
  const s = Math.max(1, Math.round(ms / 1000));
  const pair = (large, size, small, unit) => `${Math.floor(s / size)} ${large}` + (s % size < unit ? '' : ` ${Math.floor(s % size / unit)} ${small}`);
  return s < 60 ? s + ' s' : s < 3600 ? pair('min', 60, 's', 1) : s < 86400 ? pair('h', 3600, 'min', 60) : s < 864e4 ? pair('d', 86400, 'h', 3600) : grouped(s / 86400) + ' d';
}
const ttl = ms => ms == null ? h('span.faint', '–') : ms < 0 ? 'unknown' : ms == 0 ? 'expiring' : duration(ms);
const UNITS = { hash: ['field', 'fields'], list: ['item', 'items'], set: ['member', 'members'], zset: ['member', 'members'], stream: ['entry', 'entries'] };
const size = row => row.type == 'string' ? bytes(row.size) : `${grouped(row.size)} ${UNITS[row.type][+(row.size != 1)]}`;
const share = (value, max) => h('progress', { max: max || 1, value, 'aria-hidden': true });
const badge = type => h('span.badge.' + type, type);
// Shows what is between backticks as code.
const prose = sentence => sentence.split('`').map((part, at) => at % 2 ? h('code', part) : part);
const empty = (headline, advice) => h('p.empty', h('b', headline), prose(advice));
const note = sentence => h('p.note.faint', prose(sentence));
const step = (label, href) => href ? h('a', { href, 'data-id': label }, label) : h('span', { 'data-id': label }, label);

// A column is its heading and its classes. A row is its tag, its id, and the content of each cell.
function table(columns, rows) {
  return h('table', h('thead', h('tr', columns.map(([heading, classes = '']) => h('th.' + classes, { scope: 'col' }, heading)))),
    h('tbody', rows.map(([tag, id, ...cells]) => h(tag, { 'data-id': id }, columns.map(([, classes = ''], at) => h('td.' + classes, cells[at]))))));
}

function pager({ previous, next }) {
  const to = from => from != null && link({ from });
  return (previous != null || next != null) && h('span.steps', step('« First', previous != null && link({ from: null })), step('‹ Previous', to(previous)), step('Next ›', to(next)));
}

function crumbs(all) {
  const path = folders(route.prefix), crumb = (label, depth) => h(depth < path.length ? 'a' : 'b', { href: depth < path.length && toFolder(path.slice(0, depth).join('')) }, label);
  return h('span.crumbs', crumb(all, 0), path.map((part, at) => crumb(keyName(part), at + 1)));
}

// The versions of the keys at the previous refresh, to mark those that have changed.
let versions = new Map();
const rowTag = row => 'tr.opens' + (identity(row.key) == identity(route.key) ? '.selected' : '') + ((versions.get(identity(row.key)) ?? row.version) != row.version ? '.changed' : '');
const keyLink = (key, label = keyName(key)) => h('a.row', { href: toKey(key), title: key.length > 24 && !key.includes('\\#') && key }, label);

// A page of folders and keys. `cells` returns the cells after the name.
function listing(page, noun, columns, cells, nothing) {
  const folder = folders(route.prefix).filter(part => /[:/]$/.test(part)).join('');
  const relative = key => keyName(key.startsWith(folder) && key != folder ? key.slice(folder.length) : key);
  const rows = page.rows.map(row => row.folder == null ? [rowTag(row), identity(row.key), keyLink(row.key, relative(row.key)), ...cells(row)]
    : ['tr.opens.folder', '\\/' + row.folder, h('a.row', { href: toFolder(row.folder) }, relative(row.folder)), h('span.faint', 'folder'), counted(row.count, noun)]);
  const range = page.rows.length && (page.before || page.after) ? `${grouped(page.before + 1)} to ${grouped(page.total - page.after)} of ` : '';
  const elsewhere = page.databases.findIndex((count, db) => count && db != (route.db ?? 0));
  const instead = page.total ? empty('Nothing is left on this page', 'Go to the previous page.')
    : route.prefix ? empty(`No ${noun} starts with this prefix`, 'Shorten it, or choose another database. Case matters, and `*` is no wildcard. Write other bytes as `\\xff`.')
    : elsewhere >= 0 ? empty(`No ${noun}s in this database`, `Database ${elsewhere} has some: choose it above.`)
    : !page.state.reads_all ? empty(`No ${noun}s that you may read`, 'An admin can allow more with `apexkv-client user grant NAME read:PREFIX`.') : nothing;
  const bar = (...left) => h('div.bar', left, pager(page));
  return h('div.card', bar(h('span', crumbs(`All ${noun}s`), h('span.faint', ' · ' + range + counted(page.total, noun)))),
    rows.length ? table(columns, rows) : instead, rows.length > 20 && pager(page) && bar(h('span')));
}

// ---- Views

const keysView = page => [listing(page, 'key', [['Name'], ['Type', 'short'], ['Size', 'number.size'], ['TTL', 'number.roomy'], ['Value', 'wide.faint']],
  row => [badge(row.type), size(row), ttl(row.ttl_ms), row.preview != null && data(row.preview)],
  empty('No keys yet', 'Write one with `apexkv-client set greeting hello`, and it appears here.')),
  page.rows.length > 0 && h('p.note.faint.wide', prose('`/` prefix · `↑` `↓` move · `Enter` open · `←` up one folder · `Esc` close'))];

const JOB_STATES = ['Waiting', 'Active', 'Delayed', 'Failed'];
const SHARED = {
  Celery: 'Celery counts prefetched and delayed tasks as active, for all its queues together, and keeps no failed ones here.',
  Sidekiq: 'Sidekiq keeps active, delayed and dead jobs for all its queues together.',
};

function jobsCard({ rows, has_more }) {
  const cell = (state, at) => !state?.count ? h('span.faint', state ? '0' : '–')
    : h(JOB_STATES[at] == 'Failed' ? 'a.problem' : 'a', { href: toKey(state.key) }, grouped(state.count));
  const columns = [['Queue'], ['Library', 'short.roomy.faint'], ...JOB_STATES.map(state => [state, 'number.jobs'])];
  const shared = [...new Set(rows.map(row => SHARED[row.library]))].filter(Boolean).join(' ');
  if (!rows.length) return has_more && h('div', { id: 'jobs', 'data-id': 'jobs' }, note('There are too many keys to find all job queues. Type a prefix of theirs.'));
  return h('div', { id: 'jobs', 'data-id': 'jobs' },
    h('div.card', h('div.bar', h('span', h('b', 'Job queues'), has_more && h('span.faint', ' · there may be more; type a prefix of their keys'))),
      table(columns, rows.map(row => ['tr', row.library + row.name, [row.prefix && h('span.faint', keyName(row.prefix)), row.name == null ? h('i.faint', 'all its queues') : keyName(row.name)], row.library, ...row.states.map(cell)]))),
    shared && note(shared));
}

// For each queue on the page, its lengths over the last seconds, as [time, length].
let lengths = new Map();
function trend(row) {
  const samples = lengths.get(identity(row.key)), [[then, before], [now, after]] = [samples[0], samples.at(-1)];
  const rate = Math.abs(after - before) / (now - then) * 1000;
  return after == before ? h('span.faint', '–') : `${after > before ? '+' : '−'}${rate < 10 ? rate.toFixed(1) : grouped(rate)}/s`;
}

function queuesView(page) {
  const queues = page.rows.filter(row => row.key != null), longest = Math.max(1, ...queues.map(row => row.size));
  const recent = row => (lengths.get(identity(row.key)) ?? []).filter(([time]) => time > page.at - 6000 && time < page.at);
  lengths = new Map(queues.map(row => [identity(row.key), [...recent(row), [page.at, row.size]]]));
  return [jobsCard(page.jobs), listing(page, 'queue', [['Name'], ['Type', 'short.roomy'], ['Length', 'number'], ['', 'medium.wide'], ['Change', 'number']],
    row => [badge(row.type), grouped(row.size), share(row.size, longest), trend(row)],
    empty('No queues', 'Lists, sorted sets and streams appear here, such as those of Celery, RQ, Sidekiq and BullMQ. Try `redis-cli rpush jobs first`.')),
    page.rows.length > 0 && note('All lists, sorted sets and streams. An empty list or sorted set does not exist, so it is not listed here.')];
}

function locksView(page) {
  const rows = page.rows.flatMap(lock => [
    ...lock.clients.map((client, at) => [rowTag(client), identity(client.key), !at && keyName(lock.lock), h(at ? 'span.badge' : 'span.badge.holds', at ? 'waits' : 'holds'),
      keyLink(client.key, data(client.preview || client.lease)), client.owner, client.token, ttl(client.ttl_ms)]),
    ...lock.count > lock.clients.length ? [['tr', '\\/' + lock.lock, !lock.clients.length && keyName(lock.lock), '',
      h('span.faint', lock.clients.length ? `and ${grouped(lock.count - lock.clients.length)} more` : `${grouped(lock.count)} or more clients, too many to find the holder`)]] : []]);
  const columns = [['Lock'], ['State', 'short'], ['Client', 'wraps.stages'], [page.state.has_users && 'User', 'number.wide'], ['Token', 'number.wide'], ['Expires in', 'number.roomy']];
  return [h('div.card', h('div.bar', h('span', crumbs('All locks'), h('span.faint', ' · ' + (page.has_more ? `the first ${page.rows.length}; type a prefix to see others` : counted(page.rows.length, 'lock'))))),
    rows.length ? table(columns, rows) : empty(route.prefix ? 'No lock with this prefix is held' : page.state.reads_all ? 'No lock is held' : 'No lock that you may read is held',
      'Locks and elections of ApexKV and of etcd clients appear here. Try `apexkv-client lock demo -- sleep 60`.')),
    rows.length > 0 && note('A client is shown by its value, or else its lease, in the order in which they asked. A semaphore with N slots is held by the first N; only its clients know N.')];
}

function leasesView(page) {
  const keys = row => [row.keys.map(key => h('div', { 'data-id': identity(key) }, h('a', { href: toKey(key, { db: null }) }, keyName(key)))),
    (row.count > row.keys.length || row.may_have_more) && h('span.faint', `and ${row.may_have_more ? 'at least ' : ''}${row.count - row.keys.length} more`), !row.count && h('span.faint', '–')];
  const rows = page.rows.map(row => ['tr', row.lease, data(row.lease), keys(row), row.owner, duration(row.granted_ms), ttl(row.ttl_ms)]);
  const bar = h('div.bar', h('span', h('b', page.total == null ? 'Your leases' : 'All leases'), page.total != null && h('span.faint', ' · ' + counted(page.total, 'lease'))), pager(page));
  return h('div.card', bar, rows.length ? table([['Lease', 'medium'], ['Keys', 'wraps'], [page.state.has_users && 'User', 'number.wide'], ['Granted', 'number.wide'], ['Expires in', 'number']], rows)
    : page.next != null || page.previous != null ? empty('No leases on this page', 'Try the other pages.')
    : empty('No leases', 'A lease keeps keys alive for as long as its client lives. Locks use them: try `apexkv-client lock demo -- sleep 60`.'));
}

const STAGES = ['inbox', 'own disk', 'majority', 'apply', 'answer'];
function slowView(page) {
  const stages = row => STAGES.map(stage => [stage, row[stage.replace(' ', '_') + '_ms']]).filter(([, ms]) => ms)
    .sort((a, b) => b[1] - a[1]).slice(0, 3).map(([stage, ms]) => `${stage} ${grouped(ms)} ms`);
  const request = row => row.kind == 'run' ? data(row.command) : [row.command && [data(row.command), ' '],
    h(/^(several keys|\(hidden\))$/.test(row.key) ? 'span.faint' : 'span.data', row.key),
    h('span.faint', row.kind == 'write' ? ` · write of ${bytes(row.bytes)}` : ` · read of ${counted(row.keys, 'key')}`)];
  const cause = row => row.failure ? h('span.problem', row.failure) : row.is_running ? h('span.problem', 'still running')
    : row.kind == 'run' ? 'running the command' : stages(row).join(' · ');
  const rows = page.rows.map(row => ['tr', row.id, new Date(row.time).toLocaleTimeString('en-GB'), request(row),
    row.client || row.user ? data([row.user, row.client].filter(Boolean).join(' · ')) : h('span.faint', page.is_admin ? 'unknown' : '(hidden)'), time(row.us), cause(row)]);
  const columns = [['Time', 'clock.roomy'], ['Command', 'wraps'], ['Client', 'wraps'], ['Took', 'number'], ['Where the time went', 'medium.wide.wraps']];
  const waits = page.threshold_ms == null ? 'Requests that wait are not listed, because `--slow` is 0.'
    : `A request is listed if its reply took over ${grouped(page.threshold_ms)} ms (\`--slow\`), with the start of its key if you may read all such keys.`;
  const runs = page.is_admin ? 'A command that ran for longer than `slowlog-log-slower-than` gets a row with its arguments.'
    : 'Only admins see the clients, and the commands that ran for long.';
  return [h('div.card', h('div.bar', h('span', h('b', 'Slow requests'), h('span.faint', ' · at this node, newest first'))),
    rows.length ? table(columns, rows) : empty('No slow requests', page.state.leads ? '' : 'Most requests run at the leader: open its page.')),
    note(`${waits} ${runs}`)];
}

function spaceView({ rows, total, is_complete, age_ms }) {
  if (!total) return h('div.card', empty('Only admins see the space', 'It covers the keys of all users. Log in as an admin.'));
  const target = row => row.keys > 1 ? toFolder(row.name) : link({ view: 'keys', db: row.db, prefix: row.name });
  const cells = usage => [share(usage.bytes, total.bytes), bytes(usage.bytes), grouped(usage.keys)];
  const lines = rows.map(row => ['tr.opens', `${row.db} ${row.name}`,
    [h('a.row', { href: target(row) }, keyName(row.name)), row.db > 0 && h('span.faint', ` db ${row.db}`)], ...cells(row)]);
  const others = rows.reduce((rest, row) => ({ keys: rest.keys - row.keys, bytes: rest.bytes - row.bytes }), total);
  if (others.keys) lines.push(['tr', 'others', h('i.faint', 'others'), ...cells(others)]);
  const progress = !is_complete ? ' so far' : age_ms > 5000 ? `, ${duration(age_ms)} ago` : '';
  const heading = h('span', crumbs('All databases'), h('span.faint', ` · ${bytes(total.bytes)} in ${counted(total.keys, 'key')}${progress}`));
  const columns = [['Prefix'], ['', 'stages'], ['Size', 'number'], ['Keys', 'number.roomy']];
  return [h('div.card', h('div.bar', heading), lines.length ? table(columns, lines) : empty('No keys', 'No key starts with this prefix.')),
    note('The current values on disk. Old values take further space until a merge removes them.')];
}

// The pages of the last seconds, the oldest first.
let commandPages = [];
const BUSIEST_MAX = 15;

function commandsView(page) {
  commandPages = [...commandPages.filter(({ at }) => at > page.at - 10000 && at < page.at), page];
  const [first] = commandPages;
  const rate = (row, figure) => {
    const before = first.rows.find(({ name }) => name == row.name)?.[figure] ?? 0;
    return first == page ? 0 : Math.max(0, row[figure] - before) / (page.at - first.at) * 1000;
  };
  const rows = page.rows.map(row => ({ ...row, rate: rate(row, 'calls'), busy: rate(row, 'us') }));
  const [rateMax, busyMax] = ['rate', 'busy'].map(figure => Math.max(1, ...rows.map(row => row[figure])));
  const weight = row => row.rate / rateMax + row.busy / busyMax;
  rows.sort((a, b) => weight(b) - weight(a) || b.calls - a.calls);
  const lines = rows.slice(0, BUSIEST_MAX).map(row => ['tr', row.name, row.name.toUpperCase(), grouped(row.rate), share(row.rate, rateMax),
    time(row.us ? row.busy : null), share(row.busy, busyMax), grouped(row.calls)]);
  const columns = [['Command'], ['Calls/s', 'number'], ['', 'roomy'], ['Time/s', 'number'], ['', 'roomy'], ['All calls', 'number.wide']];
  const heading = h('span', h('b', 'Busiest commands'), h('span.faint', ' · at this node, in the last seconds'));
  return [h('div.card', { id: 'busiest' }, h('div.bar', heading), lines.length ? table(columns, lines) : empty('No commands yet', 'Redis commands appear here.')),
    note("A call counts at its client's node, and its time mostly at the leader. `GET`, `SET` and the like are not timed.")];
}

// The title, the function that renders it, and the parameters of its request.
const VIEWS = {
  status: ['Status'],
  keys: ['Keys', keysView, ['db', 'prefix', 'from']],
  queues: ['Queues', queuesView, ['db', 'prefix', 'from']],
  locks: ['Locks', locksView, ['prefix']],
  leases: ['Leases', leasesView, ['from']],
  space: ['Space', spaceView, ['prefix']],
  commands: ['Commands', commandsView, []],
  slow: ['Slow', slowView, []],
};

// ---- The selected key

function stringValue({ text: escaped }, at, isWhole) {
  const json = isWhole && indented(escaped), binary = parts(escaped).filter((part, at) => at % 2 && !PLAIN[part]).join('').length;
  const forms = [json && 'json', 'text', 'hex'].filter(Boolean), form = forms.includes(route.as) ? route.as : binary > escaped.length / 2 ? 'hex' : forms[0];
  const choice = h('span.steps', forms.map(as => h('a', { href: link({ as }), 'aria-current': as == form && 'true' }, { json: 'JSON', text: 'Text', hex: 'Hex' }[as])));
  return [choice, form == 'hex' ? h('pre.hex', hexDump(escaped, at)) : h('pre', form == 'json' ? h('span.data', json) : data(escaped, ['\\\\', '\\n', '\\t']))];
}

function groupsValue(groups) {
  if (groups === null) return h('div.bar.faint', { 'data-id': 'groups' }, 'The groups are too many, or change too fast, to be shown. Use XINFO GROUPS.');
  if (!groups?.total) return null;
  const pending = groups.rows.flatMap(group => !group.oldest ? [['tr', group.name, 'changing too fast', data(group.name)]] : group.oldest.map(([id, consumer, idle, deliveries]) =>
    ['tr', group.name + id, data(id), [data(group.name), ' · ', data(consumer)], duration(idle), grouped(deliveries)]));
  return h('div', { id: 'groups', 'data-id': 'groups' },
    table([[groups.total > groups.rows.length ? `The first of ${grouped(groups.total)} groups` : 'Group'], ['Consumers', 'number.jobs'], ['Pending', 'number.jobs'], ['Lag', 'number.jobs']],
      groups.rows.map(group => ['tr', group.name, data(group.name), grouped(group.consumers), grouped(group.pending), group.lag == null ? 'unknown' : grouped(group.lag)])),
    pending.length > 0 && table([['Oldest pending', 'label'], ['With', 'wraps'], ['For', 'number.jobs'], ['Deliveries', 'number.jobs']], pending));
}

function itemsValue(type, { items, job_prefix: prefix }, at) {
  // RQ appends the id of an execution to that of an active job.
  const job = id => h('a', { href: toKey(prefix + (route.key.startsWith(prefix.replace(/job:$/, '') + 'wip:') ? id.split(':')[0] : id)) }, data(id));
  const show = (value, isId) => prefix && isId ? job(value) : readable(value);
  // The score of a delayed job of BullMQ has a counter in its last 12 bits.
  const due = label => type != 'hash' && moment(parseFloat(label) / (prefix && route.key == prefix + 'delayed' ? 4096 : 1));
  const fields = item => [item.values.flatMap((value, at) => at % 2 ? [] : h('div', h('span.faint', data(value), ': '), show(item.values[at + 1], value == 'jobId'))), item.has_more && h('span.faint', 'and more fields')];
  const content = item => !item.values.length ? h('span.faint', `${bytes(item.bytes)}, too large for this page; read it with a client`) : type == 'stream' ? fields(item) : show(item.values[0], true);
  const [label, value] = { hash: ['Field', 'Value'], list: ['Index', 'Item'], set: ['', 'Member'], zset: ['Score', 'Member'], stream: ['Id, newest first', 'Fields'] }[type];
  return table([[label, items[0].label == null ? 'index.faint' : 'label.wraps'], [value, 'wraps']],
    items.map((item, index) => ['tr', type == 'stream' || type == 'hash' ? item.label : item.values[0], item.label == null ? grouped(at + index) : [data(item.label), due(item.label)], content(item)]));
}

// `loaded` is the last reply that had the value. A huge value is loaded again only on request, so it may be older than `key`.
function detailView({ key, loaded, error }) {
  const title = h('div.bar.title', h('h2', keyName(loaded?.name ?? route.key)), h('a', { href: link(NO_KEY) }, 'Close'));
  if (error) return [title, empty('Cannot show this key', sentence(error.message))];
  if (!key) return title;
  if (!key.type) return [title, empty('This key does not exist', 'It may have expired or been deleted. It appears here when it is written.')];
  const facts = [['type', badge(key.type)], ['size', size(key)], ['TTL', key.ttl_ms == null ? 'none' : ttl(key.ttl_ms)], ['version', key.version], key.lease && ['lease', data(key.lease)]];
  const { value, type, size: total } = loaded, at = Number(route.at ?? 0), end = Math.min(total, at + value.step), isPaged = at > 0 || end < total;
  // Rendering a string is slow enough to be worth keeping.
  if (type == 'string' && loaded.rendered?.href != location.hash) loaded.rendered = { href: location.hash, nodes: stringValue(value, at, !isPaged) };
  const [choice, body] = at >= total ? [null, at ? empty('Nothing is left on this page', 'Go to the first page.') : empty('Empty', type == 'string' ? 'The value has no bytes.' : 'It has no entries.')]
    : type == 'string' ? loaded.rendered.nodes.map(node => node.cloneNode(true)) : [null, itemsValue(type, value, at)];
  const last = Math.floor(Math.max(0, total - 1) / value.step) * value.step, to = (label, target, can) => step(label, can && link({ at: target }));
  const range = isPaged && at < total && h('span.faint', `${type == 'string' ? 'bytes' : UNITS[type][1]} ${grouped(at + 1)} to ${grouped(end)}`);
  const steps = isPaged && h('span.steps', to('« First', 0, at > 0), to('‹ Previous', Math.max(0, at - value.step), at > 0), to('Next ›', end, end < total), to('Last »', last, end < total));
  return [title, h('dl', facts.filter(Boolean).map(([term, fact]) => h('div', h('dt', term), h('dd', fact)))),
    key.version != loaded.version && h('div.bar.open', { 'data-id': 'outdated' }, 'This large value has changed.', h('button', { id: 'reload', type: 'button' }, 'Load it again')),
    groupsValue(key.groups), (choice || isPaged) && h('div.bar', { 'data-id': 'steps' }, choice, range, steps), body];
}

// ---- Loading

const sentence = message => message.replace(/^./, first => first.toUpperCase()) + '.';
const pathOf = (view, keys) => `/browse/${view}?` + queryOf(Object.fromEntries(keys.map(key => [key, route[key]])));
const listPath = () => route.view == 'status' ? null : pathOf(route.view, VIEWS[route.view][2]);
const keyPath = () => route.view == 'status' || route.key == null ? null : pathOf('value', ['db', 'key', 'at']);
// What is shown, each with the path that it came from.
let list = {}, detail = {};
let isPaused = false, hasMoved = true;

function showState({ node, leads, applied, age_ms, has_users, user }) {
  const lag = age_ms == null ? 'of unknown age' : `at most ${duration(Math.ceil(age_ms / 1000) * 1000)} old`;
  const who = has_users && [' · ', user ? 'as ' + user : h('a', { href: '/browse/login' }, 'log in')];
  update($('state'), h('span', { title: `The state of ${node} after log entry ${applied}` }, leads ? (age_ms == 0 ? "The leader's state" : "The leader's state, " + lag) : "This follower's state, " + lag), who);
}

function showList() {
  const { page } = list;
  update($('list'), page && VIEWS[route.view][1](page));
  if (!page) return update($('state'));
  showState(page.state);
  if (page.databases) update($('db'), page.databases.map((count, db) => h('option', { value: db }, `db ${db}` + (count ? ` · ${grouped(count)}` : ''))));
  if ($('db').value != Number(route.db ?? 0)) $('db').value = Number(route.db ?? 0);
}

function showDetail() {
  $('detail').hidden = !keyPath();
  $('panes').classList.toggle('split', !!keyPath());
  update($('detail'), keyPath() && detailView(detail));
}

function showError(error) {
  const [how, headline, advice] = !error.status ? ['bad', 'This node is not responding', 'Open another node. The page keeps trying.']
    : error.status == 401 ? ['bad', 'Your login is not valid', 'The user may have been removed, disabled or given another secret. Reload the page to log in.']
    : error.status == 431 ? ['open', 'The prefix is too long', 'Shorten it.']
    : [error.status == 404 ? 'open' : 'bad', error.status == 404 ? 'The data browser is off' : 'No data', sentence(error.message).replace(/^The data browser is off on this node. /, '')];
  update($('notice'), h('p.verdict.' + how, headline, h('small', prose(advice))));
  // During an outage the last data stays, dimmed. A refusal takes it away.
  const isOutage = !error.status || error.status == 503;
  $('panes').classList.add('stale');
  $('panes').hidden = !isOutage;
  $('tools').hidden = error.status == 404;
  if (!isOutage || list.path != listPath()) { list = {}; showList(); }
  if (!isOutage) { detail = { path: detail.path }; showDetail(); }
  update($('state'), list.page && 'The data below is stale');
}

async function loadList() {
  const path = listPath(), page = await get(path, 8000);
  if (path != listPath()) return;
  const isOther = list.path != path, hadFocus = $('list').contains(document.activeElement) || document.activeElement == document.body && list.path;
  versions = new Map(isOther ? [] : list.page.rows.map(row => [identity(row.key), row.version]));
  list = { path, page: { ...page, at: performance.now() } };
  update($('notice'));
  $('panes').classList.remove('stale');
  $('panes').hidden = $('tools').hidden = false;
  showList();
  if (!isOther) return;
  if ($('list').getBoundingClientRect().top < 0) scrollTo(0, 0);
  if (hadFocus && !$('list').contains(document.activeElement)) rowLinks()[0]?.focus({ preventScroll: true });
}

async function loadDetail() {
  const mine = detail;
  try {
    const key = await get(mine.path + '&known=' + (mine.loaded?.version ?? 0), 8000);
    Object.assign(mine, { key, error: null, loaded: key.value ? key : key.type && mine.loaded });
  } catch (error) {
    if (![400, 403, 431, 500].includes(error.status)) throw error;
    Object.assign(mine, { error, loaded: null });
  }
  if (mine == detail) showDetail();
}

const refresh = poll(async () => {
  const path = listPath();
  if (!path || isPaused && !hasMoved) return;
  hasMoved = false;
  const results = await Promise.allSettled([!(isPaused && list.path == path) && loadList(), detail.path && loadDetail()]);
  const failure = results.find(result => result.status == 'rejected');
  if (failure && path == listPath()) showError(failure.reason);
});

function showNodeLinks() {
  update($('others'), cluster?.nodes.length > 1 && cluster.nodes.filter(node => !node.replaced).map(node => {
    const isOwn = node.id == cluster.id, href = !isOwn && /^https?:\/\/[\w.:[\]-]+$/.test(node.admin_url) && node.admin_url + '/' + location.hash;
    const title = isOwn ? 'This node' : href ? (node.up ? 'Open this view there' : 'Not responding') : 'It has not announced an admin address; see --advertise-admin';
    return h(`${href ? 'a' : 'span'}.c${colour(node.number)}${node.up ? '' : '.away'}`, { href, title, 'data-id': node.number, 'aria-current': isOwn && 'true' }, node.id, node.leads && ' · leader');
  }));
}

// ---- Navigation

const rowLinks = () => [...$('list').querySelectorAll('tbody a')];
const coversList = () => getComputedStyle($('list')).visibility == 'hidden';

function navigate() {
  const before = route;
  route = readRoute();
  const parameters = VIEWS[route.view][2] ?? [], hadFocus = $('detail').contains(document.activeElement);
  update($('tabs'), Object.entries(VIEWS).map(([view, [title]]) => h('a', { href: link({ view, prefix: null, from: null, ...NO_KEY, db: VIEWS[view][2]?.includes('db') && route.db }), 'aria-current': view == route.view && 'page' }, title)));
  $('overview').hidden = route.view != 'status';
  $('browser').hidden = route.view == 'status';
  $('db').hidden = !parameters.includes('db');
  $('prefix').hidden = !parameters.includes('prefix');
  if ($('prefix').value != (route.prefix ?? '')) $('prefix').value = route.prefix ?? '';
  if (before?.view != route.view) list = {};
  if (!list.page || list.path == listPath()) showList();
  // While the next part of the same key loads, the present one stays, and with it the focus.
  const isSameKey = before?.key == route.key && before?.db == route.db && keyPath(), hasPaged = detail.path != keyPath() && isSameKey;
  if (detail.path != keyPath()) { detail = { path: keyPath() }; $('detail').scrollTop = 0; }
  if (!hasPaged) showDetail();
  if (!isSameKey && keyPath() && coversList()) $('detail').focus();
  if (hadFocus && !keyPath()) rowLinks().find(row => row.hash == toKey(before.key))?.focus({ preventScroll: true });
  showNodeLinks();
  hasMoved = true;
  if (route.view == 'status' && before) refreshStatus(); else refresh();
}

addEventListener('hashchange', navigate);
$('db').addEventListener('change', () => location.hash = link({ db: $('db').value, from: null, ...NO_KEY }));
$('prefix').addEventListener('input', () => { history.replaceState(null, '', location.href.split('#')[0] + toFolder($('prefix').value)); navigate(); });
$('pause').addEventListener('click', () => { isPaused = !isPaused; $('pause').textContent = isPaused ? 'Resume' : 'Pause'; refresh(); });
$('panes').addEventListener('click', ({ target }) => {
  if (target.id == 'reload') { detail = { path: detail.path }; hasMoved = true; $('detail').focus(); refresh(); }
  const row = !target.closest('a') && getSelection().isCollapsed && target.closest('tr.opens')?.querySelector('a.row');
  if (row) { row.focus({ preventScroll: true }); row.click(); }
});
addEventListener('keydown', event => {
  const { key, target } = event, isTyping = target == $('prefix');
  if (route.view == 'status' || event.ctrlKey || event.metaKey || event.altKey || target == $('db')) return;
  const rows = rowLinks(), at = rows.indexOf(target), isInList = !$('detail').contains(target);
  if (key == 'Escape' && keyPath()) location.hash = link(NO_KEY);
  else if (key == '/' && !isTyping && !$('prefix').hidden) $('prefix').focus();
  else if (isInList && rows.length && (key == 'ArrowDown' || key == 'Enter' && isTyping)) rows[Math.min(at + 1, rows.length - 1)].focus();
  else if (key == 'ArrowUp' && at >= 0) (rows[at - 1] ?? $('prefix')).focus();
  else if (key == 'ArrowLeft' && isInList && !isTyping && route.prefix) location.hash = toFolder(folders(route.prefix).slice(0, -1).join(''));
  else return;
  event.preventDefault();
});
navigate();
