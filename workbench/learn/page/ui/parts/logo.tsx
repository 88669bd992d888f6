export const Logo = ({ href, title }: { readonly href: string; readonly title: string }) => (
  <h1>
    <a href={href} aria-label="Catenary" title={title}>
      <svg viewBox="0 0 32 20" aria-hidden="true">
        <path d="M2 3Q16 33 30 3" />
      </svg>
      <span>Catenary</span>
    </a>
  </h1>
)
