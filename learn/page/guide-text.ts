import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { Marked, Renderer, type Tokens } from 'marked'
import type { Plugin } from 'vite'

/** Matches a chapter's title and the summary line below it. The page displays both already. */
const HEAD = /^# .*\n\s*(\*[^*]+\*\n)?/

function table(this: Renderer, token: Tokens.Table): string {
  return `<div class="table">${Renderer.prototype.table.call(this, token)}</div>`
}

const guide = new Marked({
  renderer: {
    /** Demote the text's headings, because the page has its own headings above them. */
    heading({ tokens, depth }) {
      return `<h${depth + 1}>${this.parser.parseInline(tokens)}</h${depth + 1}>\n`
    },
    /**
     * A link to a chapter stays within the page. A link to another file of the repository becomes plain text.
     */
    link({ href, tokens }) {
      const text = this.parser.parseInline(tokens)
      const chapter = /^(?:\.\/)?(\d\d-[a-z-]+)\.md/.exec(href)?.[1]
      if (chapter !== undefined) return `<a href="#${Number.parseInt(chapter, 10)}">${text}</a>`
      if (/^https?:/.test(href)) return `<a href="${href}" rel="noopener" target="_blank">${text}</a>`
      return `<span class="file-link" title="${href}">${text}</span>`
    },
    table,
  },
})

/** Turns the guide's chapters into HTML while the page is built. */
export const guideText = (): Plugin => ({
  name: 'guide-text',
  transform(text, id) {
    if (!id.endsWith('.md')) return null
    const html = guide.parse(text.replace(HEAD, ''), { async: false })
    return { code: `export default ${JSON.stringify(html)}`, map: null, moduleType: 'js' }
  },
})

const siteName = (file: string): string => file.replace(/\.md$/, '').replace('README', 'index')

const site = new Marked({
  renderer: {
    link({ href, tokens }) {
      const text = this.parser.parseInline(tokens)
      const file = /^[\w-]+\.md/.exec(href)?.[0]
      if (file !== undefined) return `<a href="${siteName(file)}.html">${text}</a>`
      return /^https?:/.test(href) ? false : text
    },
    table,
  },
})

/** Writes the whole guide as HTML next to the page, for `catenary lab --export`. */
export const siteTexts = (): Plugin => ({
  name: 'site-texts',
  apply: (_, { mode }) => mode === 'page',
  generateBundle() {
    const folder = join(import.meta.dirname, '../../docs/guide')
    const texts = readdirSync(folder).map((file) => {
      const text = readFileSync(join(folder, file), 'utf8')
      return [
        siteName(file),
        { title: /^# (.*)/.exec(text)?.[1] ?? file, html: site.parse(text, { async: false }) },
      ]
    })
    this.emitFile({
      type: 'asset',
      fileName: 'guide.json',
      source: JSON.stringify(Object.fromEntries(texts)),
    })
  },
})
