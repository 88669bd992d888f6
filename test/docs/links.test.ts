/** Checks that the links in the documents are not broken, and that the generated pages are up to date. */
import { execFileSync } from 'node:child_process'
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { expect, test } from 'vitest'

const ROOT = join(import.meta.dirname, '..', '..')
const read = (path: string): string => readFileSync(join(ROOT, path), 'utf8')
const PAGES = readdirSync(ROOT, { withFileTypes: true })
  .filter(({ name }) => !name.startsWith('.') && name !== 'node_modules' && name !== 'dist')
  .flatMap((entry) => (entry.isDirectory() ? filesIn(entry.name) : entry.name))
  .filter((path) => path.endsWith('.md') && !path.includes('/node_modules/'))

// These patterns capture the target of `[text](target#anchor)`. They skip URLs, which contain a colon.
const LINK_TO_FILE = /\]\(([^)#\s:]+)(?:#[^)\s]*)?\)/g
const LINK_WITH_ANCHOR = /\]\(([^)#\s:]*)#([^)\s]+)\)/g
const LINK_TO_PAGE = /\]\(([^)#\s:]+\.md)[#)]/g

function filesIn(folder: string): string[] {
  return readdirSync(join(ROOT, folder), { recursive: true, encoding: 'utf8' }).map((path) =>
    join(folder, path),
  )
}

test('links lead to files', () => {
  const links = PAGES.flatMap((page) =>
    [...read(page).matchAll(LINK_TO_FILE)].map(([, target = '']) => ({ page, target })),
  )
  expect(links).not.toEqual([])
  expect(links.filter(({ page, target }) => !existsSync(join(ROOT, dirname(page), target)))).toEqual([])
})

test('links lead to headings', () => {
  const links = PAGES.flatMap((page) =>
    [...read(page).matchAll(LINK_WITH_ANCHOR)].map(([, target = '', anchor = '']) => ({
      page,
      targetPage: target === '' ? page : join(dirname(page), target),
      anchor,
    })),
  ).filter(({ targetPage }) => targetPage.endsWith('.md'))
  expect(links).not.toEqual([])
  expect(links.filter(({ targetPage, anchor }) => !anchorsOf(read(targetPage)).includes(anchor))).toEqual([])
})

test('no page has the markers of a merge conflict', () => {
  expect(PAGES.filter((page) => /^(<{7}|>{7}) /m.test(read(page)))).toEqual([])
})

test('every page in docs/ can be reached from its index', () => {
  const reached = new Set(['docs/README.md'])
  // The loop also visits the pages that it adds to the set.
  for (const page of reached)
    for (const [, target = ''] of read(page).matchAll(LINK_TO_PAGE)) {
      const path = join(dirname(page), target)
      if (path.startsWith('docs/')) reached.add(path)
    }
  expect(PAGES.filter((page) => page.startsWith('docs/') && !reached.has(page))).toEqual([])
})

test.each([
  ['docs/using/LIMITS.md', 'limits'],
  ['docs/internals/manager.md', 'manager'],
])('%s is current; `npm run docs` writes it', (path, name) => {
  const script = join(ROOT, `scripts/${name}-page.mjs`)
  expect(read(path)).toBe(execFileSync(process.execPath, [script], { encoding: 'utf8' }))
})

test('the client reference is current; `npm run docs` writes it', ({ onTestFinished }) => {
  const folder = mkdtempSync(join(tmpdir(), 'catenary-reference-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  execFileSync(process.execPath, [join(ROOT, 'scripts/client-page.mjs'), folder])

  const names = readdirSync(join(folder, 'api'))
  expect(readdirSync(join(ROOT, 'docs/using/api'))).toEqual(names)
  for (const page of ['CLIENT-API.md', ...names.map((name) => `api/${name}`)])
    expect(read(`docs/using/${page}`), page).toBe(readFileSync(join(folder, page), 'utf8'))
})

/** The anchors that GitHub gives to headings. */
const anchorsOf = (markdown: string): string[] =>
  [...markdown.matchAll(/^#+ (.*)$/gm)].map(([, heading = '']) =>
    heading
      .toLowerCase()
      .replace(/[^\p{L}\p{N} _-]/gu, '')
      .replaceAll(' ', '-'),
  )
