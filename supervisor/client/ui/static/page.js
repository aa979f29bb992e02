// The page is rendered by supctl. This script handles live updates, dialogs, copying, filtering and search.
'use strict';
const $ = (selector, root = document) => root.querySelector(selector);
const all = (selector, root = document) => [...root.querySelectorAll(selector)];
const main = $('main');

// parse is for HTML from supctl only, whose templates have escaped user-supplied text.
function parse(html) {
  const template = document.createElement('template');
  template.innerHTML = html;
  return template.content;
}

// Live updates

// An element is reused only for one with the same key, so a focused link or button never changes its meaning.
const keyOf = node => node.nodeName + (node.dataset?.key ?? node.getAttribute?.('href') ?? '');

// arrange makes nodes the children of parent, and leaves alone those that are in place.
function arrange(parent, nodes) {
  const kept = new Set(nodes);
  for (const child of [...parent.childNodes]) if (!kept.has(child)) child.remove();
  let next = parent.firstChild;
  for (const node of nodes) {
    if (node === next) next = next.nextSibling;
    else parent.insertBefore(node, next);
  }
}

// patch makes the children of shown match those of wanted. It preserves focus, typed text and open details.
function patch(shown, wanted) {
  const spare = Map.groupBy(shown.childNodes, keyOf);
  arrange(shown, [...wanted.childNodes].map(node => {
    const old = spare.get(keyOf(node))?.shift();
    if (!old || old.isEqualNode(node)) return old ?? node;
    if (old.nodeType !== Node.ELEMENT_NODE) return node;
    for (const name of old.getAttributeNames()) if (name !== 'open' && !node.hasAttribute(name)) old.removeAttribute(name);
    for (const { name, value } of node.attributes) if (old.getAttribute(name) !== value) old.setAttribute(name, value);
    patch(old, node);
    return old;
  }));
}

const pending = new Map(); // the newest HTML of the parts that are not drawn yet, by id

// draw shows what is pending, except in parts with selected text and in a log that is scrolled back.
function draw() {
  const focused = document.activeElement, selection = getSelection(), log = $('#log pre');
  const following = !log || log.scrollHeight - log.scrollTop - log.clientHeight < 20;
  for (const [id, html] of pending) {
    const part = document.getElementById(id);
    if (part && !selection.isCollapsed && selection.containsNode(part, true)) continue;
    if (id === 'log' && !following) continue;
    if (part) patch(part, parse(html));
    pending.delete(id);
  }
  $('#held').hidden = pending.size === 0;
  if (focused !== document.activeElement) (focused.isConnected ? focused : main).focus({ preventScroll: true });
  filterLog();
  if (following) scrollLog();
}
document.addEventListener('selectionchange', () => pending.size && draw());
document.addEventListener('scrollend', () => pending.size && draw(), true);

function receive(frame) {
  document.title = frame.title;
  $('.live').textContent = frame.who;
  showSilence(frame.silent);
  if (!frame.parts) return;
  arrange(main, frame.parts.map(({ id }) => document.getElementById(id) ?? Object.assign(document.createElement('div'), { id })));
  for (const { id, html } of frame.parts) if (html) pending.set(id, html);
  draw();
}

const silenceLimit = 15000;
const isSilent = () => document.body.classList.contains('silent');
let stream, watchdog, heard = new Date();

function showSilence(text) {
  if ($('#silent').textContent !== text) $('#silent').textContent = text;
  document.body.classList.toggle('silent', text !== '');
  updateQuestion();
}

function expectMessage() {
  clearTimeout(watchdog);
  watchdog = setTimeout(() => {
    document.title = 'not responding - supd';
    showSilence(`supctl ui has not responded since ${heard.toISOString().slice(11, 19)} UTC. This page shows the state at that time. ` +
      'Members are not affected. If supctl ui has exited, start it again and open the new URL.');
    connect();
  }, silenceLimit);
}

// connect opens the page's one stream. A hidden tab has none: browsers allow six connections to a host.
function connect() {
  stream?.close();
  clearTimeout(watchdog);
  if (document.hidden) return;
  stream = new EventSource(location.href);
  stream.onmessage = message => {
    heard = new Date();
    expectMessage();
    receive(JSON.parse(message.data));
  };
  expectMessage();
}
document.addEventListener('visibilitychange', connect);

// Confirmation dialogs

let asked = 0; // counts requests, so that only the response to the latest one is shown

function notify(...content) {
  $('#notice div').replaceChildren(...content);
  $('#notice').hidden = false;
}

// request shows the response from supctl: a dialog, or the result of an action.
async function request(url, options) {
  const mine = ++asked;
  try {
    const response = await fetch(url, { ...options, signal: AbortSignal.timeout(60000) });
    const text = await response.text();
    if (!response.headers.get('Content-Type').startsWith('text/html')) throw new Error(text);
    const answer = parse(text), dialog = $('dialog', answer);
    if (dialog) {
      if (mine === asked || options) showQuestion(dialog); // a refusal is never dropped
      return;
    }
    notify(answer);
  } catch (error) {
    notify(`The request to supctl ui failed: ${error.message}.`, options ? ' Check whether the action was performed before you retry.' : '');
  }
  $('dialog')?.close();
}

function showQuestion(dialog) {
  const open = $('dialog:modal');
  if (open) {
    patch(open, dialog);
  } else {
    dialog.removeAttribute('open');
    document.body.append(dialog);
    dialog.showModal();
    dialog.addEventListener('close', () => {
      asked++;
      dialog.remove();
      setQuery({ ask: '', revision: '', replicas: '', volume: '' });
    });
  }
  updateQuestion();
}

// updateQuestion adds the reason to the command. It enables the action when the plan matches the input.
function updateQuestion() {
  const form = $('dialog form'), go = $('dialog .go');
  if (!go) return;
  const { reason, confirm, replicas } = form.elements;
  const why = reason.value.replace(/[\p{Cc}\p{Bidi_Control}\p{Zl}\p{Zp}]/gu, ' ').replaceAll("'", "'\\''");
  $('.command code', form).textContent = form.dataset.command + (why && ` --reason '${why}'`);
  go.disabled = isSilent() || form.ariaBusy === 'true' || [confirm, replicas].some(field => field && field.value !== field.dataset.expected);
}

function setQuery(values) {
  const url = new URL(location);
  for (const [name, value] of Object.entries(values)) {
    if (value) url.searchParams.set(name, value);
    else url.searchParams.delete(name);
  }
  history.replaceState(null, '', url);
}

const fieldsOf = form => new URLSearchParams(new FormData(form));

document.addEventListener('submit', event => {
  const form = event.target;
  if (form.role === 'search') return;
  event.preventDefault();
  if (!$('.go:enabled', form)) return;
  form.ariaBusy = 'true';
  updateQuestion();
  request('action', { method: 'POST', body: fieldsOf(form) });
});

// The log

function filterLog() {
  const wanted = $('[name=filter]')?.value.toLowerCase();
  for (const line of all('#log pre > bdi')) line.hidden = !line.textContent.toLowerCase().includes(wanted);
}

const scrollLog = () => $('#log pre')?.scrollTo({ top: $('#log pre').scrollHeight });

// Mouse and keyboard

async function copy(button) {
  const code = button.previousElementSibling;
  try {
    await navigator.clipboard.writeText(code.textContent);
    button.textContent = 'Copied';
  } catch {
    getSelection().selectAllChildren(code);
    button.textContent = 'Press Ctrl+C';
  }
  setTimeout(() => { button.textContent = 'Copy'; }, 1500);
}

document.addEventListener('click', event => {
  const target = event.target.closest('a, button');
  if (!target || event.ctrlKey || event.metaKey || event.shiftKey) return;
  if (target.matches('.copy')) copy(target);
  if (target.matches('.cancel')) $('dialog').close();
  if (target.matches('.dismiss')) $('#notice').hidden = true;
  if (target.matches('.ask')) {
    event.preventDefault();
    if (isSilent()) return;
    $('#notice').hidden = true;
    request('action' + target.search);
  }
});

document.addEventListener('input', ({ target }) => {
  updateQuestion();
  if (target.name === 'replicas' && target.validity.valid) request('action?' + fieldsOf(target.form));
  if (target.name === 'filter') filterLog();
  if (target.closest('#log')) scrollLog();
  if (target.matches('#log select')) {
    setQuery({ [target.name]: target.value });
    connect();
  }
});

document.addEventListener('keydown', event => {
  if (event.key === 'Escape') $('#notice').hidden = true;
  if (event.key !== '/' || event.ctrlKey || event.metaKey || event.target.matches('input, select')) return;
  event.preventDefault();
  $('header input').focus();
});

$('header input').addEventListener('input', async ({ target }) => {
  const typed = target.value;
  const names = await fetch('names?' + fieldsOf(target.form)).then(r => r.ok ? r.text() : '').catch(() => ''); // the search works without them
  if (target.value === typed) $('#names').replaceChildren(parse(names));
});

if ($('dialog')) showQuestion($('dialog'));
scrollLog();
connect();
