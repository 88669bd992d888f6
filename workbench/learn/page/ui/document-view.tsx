import { useLayoutEffect } from 'preact/hooks'
import type { PageDocument } from '../documents.ts'

/** The start of each key of `TEXTS`. The patterns below repeat it, because Vite needs literals. */
const REPOSITORY = '../../../../'
/** The files of `PAGE_DOCUMENTS`, which workbench/learn/page/guide-text.ts converts to HTML. */
const TEXTS: Readonly<Record<string, string>> = import.meta.glob(
  [
    '../../../../README.md',
    '../../../../docs/learning/labs/*.md',
    '../../../../docs/learning/guide/{README,lecturer,zookeeper-in-depth}.md',
  ],
  { import: 'default', eager: true },
)

/** Shows a document from its beginning. */
export function DocumentView({ fragment, title, file }: PageDocument) {
  useLayoutEffect(() => {
    scrollTo(0, 0)
    // The view that replaces the document must not inherit its scroll position.
    return () => scrollTo(0, 0)
  }, [file])
  const html = TEXTS[`${REPOSITORY}${file}`]
  if (html === undefined) throw new RangeError(`${file} is not built into the page`)
  return (
    <article class="reading" data-document={fragment}>
      <h2>{title}</h2>
      <div class="prose" dangerouslySetInnerHTML={{ __html: html }} />
    </article>
  )
}
