/** Says which Markdown files are pages of the site, and derives the sidebar from the index of the documents. */
import { readFileSync } from 'node:fs'
import { join, posix } from 'node:path'
import { filesBelow } from '../../scripts/source-files.mjs'

export const ROOT = join(import.meta.dirname, '..', '..')
const INDEX = 'docs/README.md'

/** The pages, as paths from the root. The READMEs of other folders describe code, and stay beside it. */
export const PAGES = [
  'README.md',
  'client/README.md',
  'CHANGELOG.md',
  'CONTRIBUTING.md',
  ...filesBelow({ root: ROOT, folder: 'docs', matches: /\.md$/ }),
]

/** Makes a README the index of its folder, as GitHub does. */
export const renameReadme = (page) => page.replace(/(^|\/)README\.md$/, '$1index.md')

/** Returns a page's address below the site's base path. */
export const pageUrl = (page) =>
  `/${renameReadme(page).replace(/(^|\/)index\.md$/, '$1')}`.replace(/\.md$/, '.html')

/**
 * Returns one group for each section of the index that has a table, with the pages that the table links.
 * A page that the index does not name, such as a chapter of the guide, goes below a page that links it.
 */
export function buildSidebar() {
  const groups = read(INDEX)
    .split(/^## /m)
    .slice(1)
    .map((section) => section.split('\n'))
    .map(([text, ...lines]) => ({
      text,
      pages: linkedPages(INDEX, lines.filter((line) => line.startsWith('|')).join('\n')),
    }))
    .filter(({ pages }) => pages.length > 0)
  const listed = new Set(groups.flatMap(({ pages }) => pages))
  const children = assignChildren(listed)
  const toItem = (page) => ({
    text: title(page),
    link: pageUrl(page),
    ...(children.get(page)?.length > 0 && { collapsed: true, items: children.get(page).map(toItem) }),
  })
  return groups.map(({ text, pages }, i) => ({ text, collapsed: i > 0, items: pages.map(toItem) }))
}

/** Gives each unlisted page one parent. Tables of contents choose first, because they link the most pages. */
function assignChildren(listed) {
  const unplaced = new Set(
    PAGES.filter((page) => !listed.has(page) && page !== INDEX && page !== 'README.md'),
  )
  const candidates = (parent) =>
    linkedPages(parent, read(parent)).filter(
      (page) => unplaced.has(page) && page.startsWith(`${posix.dirname(parent)}/`),
    )
  const parents = [...listed].sort((a, b) => candidates(b).length - candidates(a).length)
  const children = new Map()
  // The loop also visits the pages that it appends.
  for (const parent of parents) {
    const pages = candidates(parent)
    for (const page of pages) unplaced.delete(page)
    children.set(parent, pages)
    parents.push(...pages)
  }
  return children
}

function linkedPages(page, text) {
  const paths = [...text.matchAll(/\]\(([^)#\s:]+\.md)[#)]/g)].map(([, link]) =>
    posix.join(posix.dirname(page), link),
  )
  return [...new Set(paths)].filter((path) => PAGES.includes(path))
}

function title(page) {
  const heading = /^# (.+)/m.exec(read(page))
  if (heading === null) throw new Error(`${page} has no title: begin it with "# Title"`)
  return heading[1].replaceAll('`', '')
}

function read(page) {
  return readFileSync(join(ROOT, page), 'utf8')
}
