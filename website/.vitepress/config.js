/** Configures the documentation site. CONTRIBUTING.md says how to build it. */
import { join } from 'node:path'
import { slug } from 'github-slugger'
import { defineConfig } from 'vitepress'
import { filesBelow } from '../../scripts/source-files.mjs'
import { createLinks } from './links.js'
import { buildSidebar, PAGES, ROOT, renameReadme } from './pages.js'

const PACKAGES = join(ROOT, 'website/node_modules')
const repositoryUrl = process.env.SITE_REPOSITORY_URL?.replace(/\/$/, '')
if (!repositoryUrl?.match(/^https?:\/\//))
  throw new Error(
    'Set SITE_REPOSITORY_URL to where links to code lead, such as https://github.com/OWNER/NAME',
  )
/** The path at which the site is served. GitHub Pages serves a project below its name. */
const base = `/${process.env.SITE_BASE_PATH ?? ''}/`.replace(/\/+/g, '/')
const links = createLinks({ base, repositoryUrl })

export default defineConfig({
  title: 'Catenary',
  description: 'A key-value store replicated along a chain (CRAQ)',
  base,
  srcDir: ROOT,
  srcExclude: filesBelow({ root: ROOT, matches: /\.md$/ }).filter((path) => !PAGES.includes(path)),
  outDir: 'dist',
  cacheDir: 'node_modules/.cache',
  rewrites: renameReadme,
  // An empty icon keeps browsers from asking for one outside the base path.
  head: [['link', { rel: 'icon', href: 'data:,' }]],
  metaChunk: true,
  // `links.check` does this instead, and also checks anchors and links to code.
  ignoreDeadLinks: true,
  buildEnd: ({ outDir }) => links.check(outDir),
  markdown: {
    // These two make the Markdown mean what it means on GitHub.
    anchor: { slugify: slug },
    attrs: { disable: true },
    config: (md) => md.use(links.plugin).use(renderCode),
  },
  themeConfig: {
    nav: [
      { text: 'Common tasks', link: '/docs/using/TASKS.html' },
      { text: 'All documents', link: '/docs/' },
      // `npm run build` exports the teaching page there. The target makes the site's router leave it alone.
      { text: 'Teaching page', link: '/lab/', target: '_self' },
      { text: 'Repository', link: repositoryUrl },
    ],
    sidebar: buildSidebar(),
    outline: [2, 3],
    search: {
      provider: 'local',
      options: {
        detailedView: true,
        miniSearch: {
          searchOptions: {
            // The common tasks rank first, because they lead on to the details. History and reference rank last.
            // The browser gets this function as text, so it cannot use other names of this file.
            boostDocument: (id) =>
              id.includes('/TASKS.') ? 3 : /CHANGELOG|\/internals\/|\/api\//.test(id) ? 0.5 : 1,
          },
        },
      },
    },
  },
  vite: {
    // The pages are outside this folder, so their imports of Vue would not find its packages.
    resolve: {
      alias: {
        'vue/server-renderer': join(PACKAGES, '@vue/server-renderer/dist/server-renderer.esm-bundler.js'),
        vue: join(PACKAGES, 'vue/dist/vue.runtime.esm-bundler.js'),
      },
    },
    ssr: { noExternal: true },
    // Mermaid is large, but only pages with a diagram load it.
    build: { chunkSizeWarningLimit: 2000 },
  },
})

/** Draws Mermaid blocks as diagrams, and keeps Vue from evaluating `{{ }}` in inline code. */
function renderCode({ renderer: { rules } }) {
  const { fence, code_inline: inline } = rules
  rules.fence = (tokens, i, ...rest) =>
    tokens[i].info.trim() === 'mermaid'
      ? `<MermaidDiagram encoded="${encodeURIComponent(tokens[i].content)}" />`
      : fence(tokens, i, ...rest)
  // The theme styles only fenced blocks, so an indented one would be wider than a phone.
  rules.code_block = fence
  rules.code_inline = (...args) => inline(...args).replace('<code', '<code v-pre')
}
